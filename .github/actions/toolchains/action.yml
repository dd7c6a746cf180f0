name: toolchains
description: Installs the versions that deploy/toolchains.sh requires
runs:
  using: composite
  steps:
    - uses: actions/setup-node@49933ea5288caeca8642d1e84afbd3f7d6820020 # v4.4.0
      with:
        node-version: 26
    - uses: actions/setup-python@a26af69be951a213d495a4c3e4e4022e16d87065 # v5.6.0
      with:
        python-version-file: .python-version
    - uses: actions/setup-go@d35c59abb061a4a6fb18e82ac0862c26744d6ab5 # v5.5.0
      with:
        go-version: "1.27"
        cache: false
    - uses: actions/setup-java@c5195efecf7bdfc987ee8bae7a71cb8b11521c00 # v4.7.1
      with:
        distribution: temurin
        java-version: 25
    - name: Install Maven, with the runner's older one
      shell: bash
      working-directory: ${{ runner.temp }}
      run: |
        version=3.10.3
        mvn --batch-mode --strict-checksums --quiet org.apache.maven.plugins:maven-dependency-plugin:3.11.0:unpack \
          -Dartifact="org.apache.maven:apache-maven:$version:tar.gz:bin" -DoutputDirectory=.
        echo "$PWD/apache-maven-$version/bin" >>"$GITHUB_PATH"
