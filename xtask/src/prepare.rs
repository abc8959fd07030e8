//! Fetches and builds what the end-to-end cases need, through package managers, into the cache. A thing is made
//! anew when the file that pins its versions changes.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};

use crate::process::{cache, cargo, linted, root, run};
use crate::{package, toolchain};

/// Environment variables for the runner of the cases.
pub(crate) type Environment = Vec<(&'static str, OsString)>;

/// The variable that names the directory with `consul`, `etcd` and `etcdctl`.
const REGISTRIES: &str = "E2E_REGISTRIES";
/// The variable that names the directory of [`console_tools`].
pub(crate) const CONSOLE_TOOLS: &str = "E2E_CONSOLE_TOOLS";
/// The variable that names the directory of [`vectors`].
pub(crate) const VECTORS: &str = "CHRONIK_VECTORS";

/// Prepares the clients and Toxiproxy, which any case may use. Does not run cargo, so it can overlap with compiling.
pub(crate) fn clients() -> Result<Environment> {
    Ok(vec![
        ("E2E_KAFKA_JARS", kafka_jars()?.into()),
        ("E2E_NODE_MODULES", node_modules()?.into()),
        ("E2E_GO_CASES", go_cases()?.into()),
        ("E2E_TOXIPROXY", toxiproxy()?.into()),
    ])
}

/// Builds a tool that a case declares with `@needs`. Returns its environment variable, or none if the case has to skip.
pub(crate) fn tool(name: &str, server: &Path) -> Result<Option<(&'static str, OsString)>> {
    match name {
        "browser" => {
            toolchain::require_browser()?;
            Ok(Some((CONSOLE_TOOLS, console_tools()?.into())))
        }
        "debezium" => Ok(Some(("E2E_DEBEZIUM", debezium()?.into()))),
        "docker" => engine_programs("E2E_DOCKER", name),
        "kubernetes" => engine_programs("E2E_KUBERNETES", name),
        "testcontainers" => engine_programs("E2E_TESTCONTAINERS", name),
        "faketime" => Ok(Some(("E2E_FAKETIME", toolchain::faketime_library()?.into()))),
        "helm" => Ok(Some(("E2E_HELM", helm()?.into()))),
        "iceberg" => Ok(Some(("E2E_ICEBERG", iceberg()?.into()))),
        "old-kafka" => Ok(Some(("E2E_OLD_KAFKA", old_kafka()?.into()))),
        "postgresql" => servers("E2E_POSTGRESQL", name, "PostgreSQL"),
        "registries" => servers(REGISTRIES, name, "Consul and etcd"),
        "packages" => {
            let packages = cache().join("packages");
            // Those of another version would stay.
            let _ = fs::remove_dir_all(&packages);
            package::packages(server, &packages)?;
            Ok(Some(("E2E_PACKAGES", packages.into())))
        }
        other => bail!("a case needs the unknown tool `{other}`"),
    }
}

/// Fetches what `tests/engines/prepare.py` knows as `name`. Where no engine can run, that leaves the reason for the cases.
fn engine_programs(variable: &'static str, name: &str) -> Result<Option<(&'static str, OsString)>> {
    let directory = cache().join("engines");
    let mut script = Command::new(python()?);
    script.arg(root().join("tests/engines/prepare.py")).arg(name).arg(&directory);
    run(&format!("fetching the programs for {name}"), &mut script)?;
    Ok(Some((variable, directory.into())))
}

/// Installs servers from conda-forge, unless `variable` is set. Returns it with the directory of their programs; none
/// without micromamba, which Debian does not have.
fn servers(variable: &'static str, name: &str, what: &str) -> Result<Option<(&'static str, OsString)>> {
    if let Some(programs) = std::env::var_os(variable) {
        return Ok(Some((variable, programs)));
    }
    if Command::new("micromamba").arg("--version").output().is_err() {
        return Ok(None);
    }
    Ok(Some((variable, conda_forge(name, what)?.join("bin").into())))
}

/// Installs the packages of `tests/NAME.txt` with micromamba. Returns their prefix.
pub(crate) fn conda_forge(name: &str, what: &str) -> Result<PathBuf> {
    let pins = root().join(format!("tests/{name}.txt"));
    let directory = cache().join(name);
    when_changed(&directory, std::slice::from_ref(&pins), || {
        let mut micromamba = Command::new("micromamba");
        micromamba.args(["create", "--yes", "--quiet", "--override-channels", "--channel", "conda-forge"]);
        micromamba.arg("--root-prefix").arg(&directory).arg("--prefix").arg(directory.join("servers"));
        run(&format!("fetching {what} with micromamba"), micromamba.arg("--file").arg(&pins))
    })?;
    Ok(directory.join("servers"))
}

/// A virtual environment with the pinned clients. The path of its interpreter.
pub(crate) fn python() -> Result<PathBuf> {
    let requirements = root().join("tests/requirements.txt");
    let directory = cache().join("python");
    let python = directory.join("bin/python");
    when_changed(&directory, std::slice::from_ref(&requirements), || {
        run("making a Python environment", Command::new("python3").args(["-m", "venv"]).arg(&directory))?;
        let mut pip = Command::new(&python);
        pip.args(["-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--requirement"])
            .arg(&requirements);
        run("fetching Python clients", &mut pip)
    })?;
    Ok(python)
}

/// Apache Kafka and all it stands on. The directory of its jars.
pub(crate) fn kafka_jars() -> Result<PathBuf> {
    let pom = root().join("tests/kafka/pom.xml");
    let directory = cache().join("kafka");
    when_changed(&directory, std::slice::from_ref(&pom), || {
        let mut maven = Command::new("mvn");
        maven.args(["--batch-mode", "--quiet", "--file"]).arg(&pom);
        maven.args(["dependency:copy-dependencies", "dependency:copy"]);
        maven.arg(format!("-DoutputDirectory={}", directory.display()));
        run("fetching Apache Kafka", &mut maven)
    })?;
    Ok(directory)
}

/// Lets Kafka's classes encode the messages and batches that the tests of the codecs compare with. Returns their directory.
pub(crate) fn vectors() -> Result<PathBuf> {
    let (source, directory) = (root().join("tests/kafka/Vectors.java"), cache().join("vectors"));
    when_changed(&directory, &[source.clone(), root().join("tests/kafka/pom.xml")], || {
        let mut java = Command::new("java");
        java.arg("-cp").arg(kafka_jars()?.join("*")).arg(&source).arg(&directory);
        run("encoding messages with Kafka's classes", &mut java)
    })?;
    Ok(directory)
}

/// Fetches Iceberg's Java library and its REST catalog. Returns the directory of the jars.
fn iceberg() -> Result<PathBuf> {
    let (pom, directory) = (root().join("tests/iceberg/pom.xml"), cache().join("iceberg"));
    when_changed(&directory, std::slice::from_ref(&pom), || {
        let mut maven = Command::new("mvn");
        maven.args(["--batch-mode", "--quiet", "--file"]).arg(&pom).arg("dependency:copy-dependencies");
        run("fetching Apache Iceberg", maven.arg(format!("-DoutputDirectory={}", directory.display())))
    })?;
    Ok(directory)
}

/// Fetches Debezium's connector for PostgreSQL. Returns the directory of its jars.
fn debezium() -> Result<PathBuf> {
    let (pom, directory) = (root().join("tests/debezium/pom.xml"), cache().join("debezium"));
    when_changed(&directory, std::slice::from_ref(&pom), || {
        let mut maven = Command::new("mvn");
        maven.args(["--batch-mode", "--quiet", "--file"]).arg(&pom);
        maven.arg("org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies");
        run("fetching Debezium", maven.arg(format!("-DoutputDirectory={}", directory.display())))
    })?;
    Ok(directory)
}

/// Fetches the versions of Apache Kafka that run with ZooKeeper. Returns the directory that has one of jars for each.
fn old_kafka() -> Result<PathBuf> {
    let (pom, versions) = (root().join("tests/kafka/old.pom.xml"), cache().join("old-kafka"));
    for version in ["2.4.1", "2.8.2", "3.4.1"] {
        let directory = versions.join(version);
        when_changed(&directory, std::slice::from_ref(&pom), || {
            let mut maven = Command::new("mvn");
            maven.args(["--batch-mode", "--quiet", "--file"]).arg(&pom).arg(format!("-Dkafka.version={version}"));
            maven.arg("org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies");
            maven.arg(format!("-DoutputDirectory={}", directory.display()));
            run(&format!("fetching Apache Kafka {version}"), &mut maven)
        })?;
    }
    Ok(versions)
}

/// Fetches Apicurio Registry, which the schema registry is measured beside. Returns the jar that runs it.
pub(crate) fn apicurio() -> Result<PathBuf> {
    const VERSION: &str = "2.3.1.Final";
    let directory = cache().join(format!("apicurio-{VERSION}"));
    when_changed(&directory, &[], || {
        let mut maven = Command::new("mvn");
        maven.args(["--batch-mode", "--quiet", "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy"]);
        maven.arg(format!("-Dartifact=io.apicurio:apicurio-registry-app:{VERSION}:tar.gz:all"));
        run("fetching Apicurio Registry", maven.arg("-DoutputDirectory=.").current_dir(&directory))?;
        let archive = format!("apicurio-registry-app-{VERSION}-all.tar.gz");
        run("unpacking Apicurio Registry", Command::new("tar").args(["-xzf", &archive]).current_dir(&directory))
    })?;
    Ok(directory.join(format!("apicurio-registry-app-{VERSION}-runner.jar")))
}

/// The program with franz-go and kafka-go. Go's own build cache decides what has to be built.
pub(crate) fn go_cases() -> Result<PathBuf> {
    let binary = cache().join("go-cases");
    let mut go = Command::new("go");
    go.current_dir(root().join("tests/go")).args(["build", "-trimpath", "-o"]).arg(&binary).arg(".");
    run("building the franz-go cases", &mut go)?;
    Ok(binary)
}

/// Installs KafkaJS and an OpenID provider. Returns their `node_modules`.
fn node_modules() -> Result<PathBuf> {
    Ok(npm_packages("node", "fetching KafkaJS and oidc-provider")?.join("node_modules"))
}

/// Installs the tools that check and drive the web console. Returns the directory that holds their `node_modules`.
pub(crate) fn console_tools() -> Result<PathBuf> {
    npm_packages("console", "fetching the console's tools")
}

/// Installs the packages that a folder of `tests` pins. Returns their directory in the cache.
fn npm_packages(folder: &str, what: &str) -> Result<PathBuf> {
    let pins = ["package.json", "package-lock.json"].map(|name| root().join("tests").join(folder).join(name));
    let directory = cache().join(folder);
    when_changed(&directory, &pins, || {
        for pin in &pins {
            fs::copy(pin, directory.join(pin.file_name().expect("a pin is a file")))?;
        }
        let mut npm = Command::new("npm");
        npm.current_dir(&directory).args(["ci", "--ignore-scripts", "--no-audit", "--no-fund", "--silent"]);
        run(what, &mut npm)
    })?;
    Ok(directory)
}

/// What stands between nodes whose network is at fault.
pub(crate) fn toxiproxy() -> Result<PathBuf> {
    let binary = cache().join("toxiproxy");
    let mut go = Command::new("go");
    go.current_dir(root().join("tests/toxiproxy")).args(["build", "-trimpath", "-o"]).arg(&binary);
    run("building Toxiproxy", go.arg("github.com/Shopify/toxiproxy/v2/cmd/server"))?;
    Ok(binary)
}

/// Builds the log store that `bench search` compares with.
pub(crate) fn victoria_logs() -> Result<PathBuf> {
    let directory = cache().join("victoria-logs");
    let package = "github.com/VictoriaMetrics/VictoriaLogs/app/victoria-logs@v1.52.2";
    run("building VictoriaLogs", Command::new("go").env("GOBIN", &directory).args(["install", package]))?;
    Ok(directory.join("victoria-logs"))
}

/// The program that makes Debian packages and RPMs.
pub(crate) fn nfpm() -> Result<PathBuf> {
    packaging_tool("nfpm", "github.com/goreleaser/nfpm/v2/cmd/nfpm")
}

/// The program that renders and checks the chart for Kubernetes.
pub(crate) fn helm() -> Result<PathBuf> {
    packaging_tool("helm", "helm.sh/helm/v4/cmd/helm")
}

fn packaging_tool(name: &str, package: &str) -> Result<PathBuf> {
    let binary = cache().join(name);
    let mut go = Command::new("go");
    go.current_dir(root().join("packaging/tools")).args(["build", "-trimpath", "-o"]).arg(&binary);
    run(&format!("building {name}"), go.arg(package))?;
    Ok(binary)
}

/// The server, as the unit tests are built: with assertions, and nothing to compile twice. `--workspace` and a test keep the features that
/// `cargo test --workspace` built the dependencies with; for one package alone most of them would be compiled anew.
pub(crate) fn server() -> Result<PathBuf> {
    run(
        "building chronik-server",
        linted(cargo().args(["build", "--workspace", "--bin", "chronik-server", "--test", "documents"])),
    )?;
    let target = cache();
    Ok(target.parent().expect("the cache lies in the target directory").join("debug/chronik-server"))
}

/// The server as it is shipped: optimised, without assertions for tests.
pub(crate) fn shipped_server() -> Result<PathBuf> {
    run("building chronik-server as it is shipped", cargo().args(["build", "--release", "--package", "chronik-cli"]))?;
    Ok(cache().with_file_name("release").join("chronik-server"))
}

/// Runs `make` into an empty directory unless it was made from the same pins before.
fn when_changed(directory: &Path, pins: &[PathBuf], make: impl FnOnce() -> Result<()>) -> Result<()> {
    let mut wanted = String::new();
    for pin in pins {
        wanted += &fs::read_to_string(pin).with_context(|| pin.display().to_string())?;
    }
    let stamp = directory.with_extension("made-from");
    if fs::read_to_string(&stamp).is_ok_and(|made_from| made_from == wanted) && directory.exists() {
        return Ok(());
    }
    if directory.exists() {
        fs::remove_dir_all(directory)?;
    }
    fs::create_dir_all(directory)?;
    make()?;
    fs::write(stamp, wanted)?;
    Ok(())
}
