name: prepare
description: Installs the toolchains and packages that building needs, and brings back the compiler cache.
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
    - uses: mamba-org/setup-micromamba@v3
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
    - uses: actions/setup-go@v7
      with:
        go-version: "1.27"
        cache: false
    - shell: bash
      run: |
        .github/actions/prepare/toolchains /opt/toolchains
        echo /opt/toolchains/bin >>"$GITHUB_PATH"
        # Programs need this GCC's libstdc++ to run, and Debian's clang needs its headers.
        echo /opt/toolchains/gcc/lib >/etc/ld.so.conf.d/00-gcc.conf
        ldconfig
        install -D /opt/toolchains/clang.cfg /usr/lib/llvm-22/bin/x86_64-pc-linux-gnu.cfg
    - uses: actions/cache@v6
      with:
        path: /tmp/ccache
        key: ccache-${{ inputs.preset }}-${{ github.sha }}
        restore-keys: ccache-${{ inputs.preset }}-
    - shell: bash
      env:
        PACKAGES: ${{ inputs.packages }}
      run: |
        echo CCACHE_DIR=/tmp/ccache >>"$GITHUB_ENV"
        # By default ccache knows a compiler by the time of its file, which is new in each run.
        echo 'CCACHE_COMPILERCHECK=%compiler% --version' >>"$GITHUB_ENV"
        # The tree belongs to another user than the one of the container.
        git config --global --add safe.directory "$GITHUB_WORKSPACE"
        tools/deps $PACKAGES
