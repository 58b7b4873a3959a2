name: ci

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "0 2 * * *"

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  checks:
    runs-on: ubuntu-latest
    timeout-minutes: ${{ github.event_name == 'schedule' && 360 || 60 }}
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the compatibility tests read earlier releases
      - uses: actions/setup-python@v5
        with:
          python-version: "3.11"
          cache: pip
          cache-dependency-path: constraints.txt
      - name: Allow user namespaces
        run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - run: .ci/run
        if: github.event_name != 'schedule'
      - run: .ci/install-programs && make nightly
        if: github.event_name == 'schedule'
      - name: Keep the runs
        if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: store
          path: |
            store/**
            !store/**/data/**
          if-no-files-found: ignore
