# It has no inputs, so a test that passes in one workflow finds the same machine in the others.
name: Set up the runner
description: Installs and permits what the lab needs on GitHub's Ubuntu.

runs:
  using: composite
  steps:
    - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
      with:
        # Some labs run the functions on the first. The last one is the default.
        python-version: |
          3.14
          3.15
    - name: Install packages
      shell: bash
      run: |
        sudo apt-get update
        sudo apt-get install --yes debian-archive-keyring # etcd 3.4, Lua and the hosts' root come from Debian
        sudo apt-get install --yes strace # it makes etcd's disk slow
    - name: Lift Ubuntu's restrictions
      shell: bash
      run: |
        sudo sysctl kernel.yama.ptrace_scope=0 # Ubuntu lets strace attach only to its own children
        chmod o+x "$HOME" # the real clients run in a user namespace, where even root cannot enter a private home
