name: ci

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "0 2 * * *"

permissions:
  contents: read

# A job for a pull request judges all of it, so it replaces the earlier one. A job for a push judges only that push, so
# it gets a group of its own: within a group, GitHub cancels waiting jobs even without cancel-in-progress.
concurrency:
  group: ${{ github.workflow }}-${{ github.event_name == 'pull_request' && github.ref || github.run_id }}
  cancel-in-progress: true

jobs:
  checks:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ github.event_name == 'schedule' && 360 || 60 }}
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the compatibility tests read earlier releases
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
          cache: pip
          cache-dependency-path: constraints.txt
      - name: Allow user namespaces
        run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: .ci/run
        if: github.event_name != 'schedule'
        env:
          GATE_BASE: ${{ github.event.pull_request.base.sha || (!github.event.created && github.event.before) || '' }}
      # The parts that did not fit into the last night come first.
      - uses: actions/cache/restore@v5
        if: github.event_name == 'schedule'
        with:
          path: store/nightly/postponed.txt
          key: nightly-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: nightly-
      - run: exec make nightly
        if: github.event_name == 'schedule'
      - uses: actions/cache/save@v5
        if: always() && github.event_name == 'schedule'
        with:
          path: store/nightly/postponed.txt
          key: nightly-${{ github.run_id }}-${{ github.run_attempt }}
      - name: Keep the runs
        if: failure()
        uses: actions/upload-artifact@v6
        with:
          name: store
          path: |
            store/**
            !store/**/data/**
            !store/**/running/**
          if-no-files-found: ignore
