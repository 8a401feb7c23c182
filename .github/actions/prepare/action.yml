name: prepare
description: Installs what building needs and brings back the compiler cache.
inputs:
  preset:
    description: what will be built; it names the compiler cache
    default: release
  packages:
    description: what tools/deps is asked for; --all brings clang as well
    default: ""
runs:
  using: composite
  steps:
    - uses: actions/cache@v4
      with:
        path: /tmp/ccache
        key: ccache-${{ inputs.preset }}-${{ github.sha }}
        restore-keys: ccache-${{ inputs.preset }}-
    - shell: bash
      env:
        PACKAGES: ${{ inputs.packages }}
      run: |
        echo CCACHE_DIR=/tmp/ccache >>"$GITHUB_ENV"
        # The tree belongs to another user than the one of the container.
        git config --global --add safe.directory "$GITHUB_WORKSPACE"
        tools/deps $PACKAGES
