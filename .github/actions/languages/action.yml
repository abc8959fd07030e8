name: Languages of the tests
description: Installs the versions of Go, Python, Node.js, Java and Maven that `cargo xtask` asks for.
runs:
  using: composite
  steps:
    - uses: actions/setup-go@v6
      with:
        go-version-file: packaging/tools/go.mod
        cache: false
    - uses: actions/setup-python@v6
      with:
        python-version-file: .python-version
    - uses: actions/setup-node@v6
      with:
        node-version: 26
    - uses: actions/setup-java@v5
      with:
        distribution: temurin
        java-version: 25
    # The runner's own Maven fetches the newer one.
    - shell: bash
      run: |
        mvn --batch-mode --quiet org.apache.maven.plugins:maven-dependency-plugin:3.11.0:unpack \
          -Dartifact=org.apache.maven:apache-maven:3.10.3:tar.gz:bin "-DoutputDirectory=$RUNNER_TEMP" "-DmarkersDirectory=$RUNNER_TEMP"
        echo "$RUNNER_TEMP/apache-maven-3.10.3/bin" >> "$GITHUB_PATH"
