name: set-up
description: Install Python and micromamba, and allow user namespaces

runs:
  using: composite
  steps:
    - uses: actions/setup-python@v7
      with:
        python-version: "3.15"
        cache: pip
        cache-dependency-path: constraints.txt
    - uses: actions/setup-node@v7
      with:
        node-version: "26"
    - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      shell: bash
    - uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none
