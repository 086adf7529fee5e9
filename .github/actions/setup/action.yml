name: Set up
description: Installs the languages and micromamba, which .ci/run expects. The job's image has Rust.
runs:
  using: composite
  steps:
    - uses: actions/setup-go@v7
      with:
        go-version: "1.27"
        cache: false
    - uses: actions/setup-java@v6
      with:
        distribution: temurin
        java-version: "25"
    # The Java example requires Maven 3.10, which Debian 12 does not have.
    - run: |
        curl -fsSL "https://archive.apache.org/dist/maven/maven-3/$MAVEN/binaries/apache-maven-$MAVEN-bin.tar.gz" | tar -xz -C /opt
        echo "/opt/apache-maven-$MAVEN/bin" >>"$GITHUB_PATH"
      env:
        MAVEN: 3.10.3
      shell: bash
    - uses: actions/setup-node@v7
      with:
        node-version: "26"
    - uses: actions/setup-python@v7
      with:
        python-version-file: .python-version
    - uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none
    # The tests' C programs are C23, which Debian 12's compiler does not support.
    - run: |
        micromamba create -y -q -p /opt/gcc -c conda-forge gcc=16 sysroot_linux-64=2.34
        ln -s /opt/gcc/bin/cc /opt/gcc/bin/gcc /usr/local/bin
      shell: bash
    # In a container, the checkout belongs to another user.
    - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      shell: bash
