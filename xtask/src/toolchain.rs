//! The programs that the tests need on the machine. Missing ones are installed where that is allowed, and named otherwise.

use std::collections::BTreeSet;
use std::process::{Command, Stdio};

use anyhow::{Result, bail};

use crate::process::{cargo, run};

/// A program that is not ours to fetch.
struct Tool {
    program: &'static str,
    /// An invocation that succeeds exactly when the tool is there and usable.
    probe: &'static [&'static str],
    needed_for: &'static str,
    debian_package: &'static str,
}

/// Needed by the end-to-end cases.
const TOOLS: &[Tool] = &[
    Tool {
        program: "python3",
        probe: &["-c", "import ensurepip, venv"],
        needed_for: "the end-to-end cases, librdkafka and kafka-python",
        debian_package: "python3-venv",
    },
    Tool {
        program: "ip",
        probe: &["link"],
        needed_for: "the end-to-end case of three machines",
        debian_package: "iproute2",
    },
    Tool { program: "ps", probe: &["-A"], needed_for: "the portable side of `start --dev`", debian_package: "procps" },
    Tool {
        program: "javac",
        probe: &["-version"],
        needed_for: "Apache Kafka and its tools",
        debian_package: "default-jdk-headless",
    },
    Tool {
        program: "mvn",
        probe: &["--version"],
        needed_for: "fetching Apache Kafka from Maven Central",
        debian_package: "maven",
    },
    Tool {
        program: "go",
        probe: &["version"],
        needed_for: "franz-go and Toxiproxy (Go 1.21 or later, which fetches the one that is asked for)",
        debian_package: "golang-go",
    },
    Tool {
        program: "npm",
        probe: &["--version"],
        needed_for: "KafkaJS, and fetching the sources of librdkafka with its tests",
        debian_package: "npm",
    },
    Tool {
        program: "zstd",
        probe: &["--version"],
        needed_for: "unpacking the released versions",
        debian_package: "zstd",
    },
];

/// The name, the program and the lowest version of the languages. Cargo and Go check their own.
const VERSIONS: [(&str, &str, &str); 4] = [
    ("Python", "python3", include_str!("../../.python-version").trim_ascii()),
    ("Java", "javac", "25"),
    ("Maven", "mvn", "3.10"),
    ("Node.js", "node", "26"),
];

/// Needed by the conformance suites in addition.
const SUITE_TOOLS: &[Tool] = &[
    Tool {
        program: "g++",
        probe: &["--version"],
        needed_for: "building librdkafka's tests",
        debian_package: "build-essential",
    },
    Tool {
        program: "make",
        probe: &["--version"],
        needed_for: "building librdkafka's tests",
        debian_package: "build-essential",
    },
    Tool {
        program: "pkg-config",
        probe: &["--exists", "openssl", "zlib"],
        needed_for: "building librdkafka's tests with OpenSSL and zlib",
        debian_package: "pkg-config libssl-dev zlib1g-dev",
    },
];

/// Needed by the cases of the web console.
const BROWSER: &[Tool] = &[Tool {
    program: "chromium",
    probe: &["--version"],
    needed_for: "the tests of the web console (any Chrome works, under this name on the PATH)",
    debian_package: "chromium fonts-inter fonts-jetbrains-mono",
}];

/// Provides the programs for the unit tests and the end-to-end cases.
pub(crate) fn require() -> Result<()> {
    rust_components()?;
    provide(TOOLS)?;
    check_versions()
}

/// A distribution's package may be too old, so this installs nothing.
fn check_versions() -> Result<()> {
    let too_old = Vec::from_iter(VERSIONS.into_iter().filter_map(|(name, program, lowest)| {
        let mut command = Command::new(program);
        // Maven colours its version otherwise.
        command.args((program == "mvn").then_some("--batch-mode")).arg("--version");
        let printed = command.output().map(|output| output.stdout).unwrap_or_default();
        let printed = String::from_utf8_lossy(&printed);
        let found = printed.lines().next().unwrap_or("nothing");
        (version_in(found) < version_in(lowest))
            .then(|| format!("  the tests need {name} {lowest} or later, and `{program} --version` prints {found}"))
    }));
    if !too_old.is_empty() {
        bail!("\n{}\ninstall these versions, and put them first on the PATH", too_old.join("\n"));
    }
    Ok(())
}

/// Returns the numbers of the first version in a line; none if it has no version.
fn version_in(line: &str) -> Vec<u32> {
    let words = line.split(|letter: char| !letter.is_ascii_digit() && letter != '.');
    let mut versions = words.map(|word| Vec::from_iter(word.split('.').map_while(|number| number.parse().ok())));
    versions.find(|numbers| !numbers.is_empty()).unwrap_or_default()
}

/// Provides the programs for the conformance suites.
pub(crate) fn require_for_suites() -> Result<()> {
    require()?;
    provide(SUITE_TOOLS)
}

/// Provides the browser.
pub(crate) fn require_browser() -> Result<()> {
    provide(BROWSER)
}

/// Provides the program that `bench search` compares a scan with.
pub(crate) fn require_kcat() -> Result<()> {
    const KCAT: Tool = Tool { program: "kcat", probe: &["-V"], needed_for: "`bench search`", debian_package: "kcat" };
    provide(&[KCAT])
}

/// Provides the library that gives a process a wrong date, and returns its path.
pub(crate) fn faketime_library() -> Result<String> {
    const FAKETIME: Tool = Tool {
        program: "faketime",
        probe: &["--version"],
        needed_for: "the cases with a wrong date",
        debian_package: "faketime",
    };
    provide(&[FAKETIME])?;
    let printed = Command::new(FAKETIME.program).args(["-m", "now", "printenv", "LD_PRELOAD"]).output()?;
    Ok(String::from_utf8(printed.stdout)?.trim().to_owned())
}

/// A minimal toolchain has neither rustfmt nor clippy.
fn rust_components() -> Result<()> {
    if ["fmt", "clippy"].iter().all(|command| succeeds(cargo().args([command, "--version"]))) {
        return Ok(());
    }
    if !succeeds(Command::new("rustup").arg("--version")) {
        bail!("rustfmt or clippy is missing: install both from the source of your Rust toolchain");
    }
    run("installing rustfmt and clippy", Command::new("rustup").args(["component", "add", "clippy", "rustfmt"]))
}

/// Installs the missing tools if this process is root and has apt. Otherwise fails with the command that installs them.
fn provide(tools: &[Tool]) -> Result<()> {
    let mut missing: Vec<&Tool> = tools.iter().filter(|tool| !is_present(tool)).collect();
    if !missing.is_empty() && may_install() {
        let apt = || {
            let mut apt = Command::new("apt-get");
            apt.env("DEBIAN_FRONTEND", "noninteractive").arg("-qq");
            apt
        };
        run("updating the lists of apt", apt().arg("update"))?;
        let packages = packages(&missing);
        let what = format!("installing {}", packages.join(" "));
        run(&what, apt().args(["install", "--yes", "--no-install-recommends"]).args(packages))?;
        missing.retain(|tool| !is_present(tool));
    }
    if missing.is_empty() {
        return Ok(());
    }
    let reasons: Vec<String> =
        missing.iter().map(|tool| format!("  {} is missing: needed for {}", tool.program, tool.needed_for)).collect();
    bail!("\n{}\ninstall as root:  apt-get install {}", reasons.join("\n"), packages(&missing).join(" "))
}

fn packages(tools: &[&Tool]) -> Vec<&'static str> {
    let names: BTreeSet<_> = tools.iter().flat_map(|tool| tool.debian_package.split(' ')).collect();
    names.into_iter().collect()
}

fn may_install() -> bool {
    let is_root = Command::new("id").arg("-u").output().is_ok_and(|id| id.stdout == b"0\n");
    is_root && succeeds(Command::new("apt-get").arg("--version"))
}

fn is_present(tool: &Tool) -> bool {
    succeeds(Command::new(tool.program).args(tool.probe))
}

fn succeeds(command: &mut Command) -> bool {
    command
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status()
        .is_ok_and(|status| status.success())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_compared_by_their_numbers() {
        for (line, lowest, is_enough) in [
            ("Apache Maven 3.10.3 (4234abdc)", "3.10", true),
            ("Apache Maven 3.8.7", "3.10", false),
            ("Python 3.15.0rc1", "3.15", true),
            ("v26.15.1", "26", true),
            ("javac 17.0.15", "25", false),
            ("nothing", "25", false),
        ] {
            assert_eq!(version_in(line) >= version_in(lowest), is_enough, "{line}");
        }
    }
}
