name: ci

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  checks:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with:
          python-version: "3.11"
          cache: pip
          cache-dependency-path: constraints.txt
      - name: Allow user namespaces
        run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - name: Install servers with known bugs # .ci/run does this itself only as root
        run: sudo apt-get update -qq && sudo apt-get install -y -qq beanstalkd gearman-job-server redis-server
      - run: .ci/run
      - name: Keep the runs
        if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: store
          path: |
            store/**
            !store/**/data/**
          if-no-files-found: ignore
