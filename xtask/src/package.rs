//! `cargo xtask package`: the server as a tar archive, a Debian package and an RPM, each with its manual pages, completions, systemd unit,
//! sample configuration, documentation and licence.
//!
//! All files are collected in one directory, which is the content of the archive. `packaging/nfpm.yaml` has their places in the packages.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail, ensure};

use crate::prepare;
use crate::process::{cache, cargo, linted, root, run as step};

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// Files of the tree, and where they are in the archive.
const FILES: &[(&str, &str)] = &[
    ("LICENSE", "LICENSE"),
    ("packaging/chronik.toml", "config/chronik.toml"),
    ("packaging/cluster.toml", "config/cluster.toml"),
    ("packaging/systemd/chronik.service", "systemd/chronik.service"),
];
/// Shells, and what each calls a file of completions.
const COMPLETIONS: &[(&str, &str)] =
    &[("bash", "chronik-server.bash"), ("zsh", "_chronik-server"), ("fish", "chronik-server.fish")];

/// What the command line asks for.
#[derive(Debug, PartialEq, Eq)]
struct Options {
    /// A server that is built already, in place of the shipped one.
    binary: Option<PathBuf>,
    out: PathBuf,
}

pub(crate) fn run(arguments: &[String]) -> Result<()> {
    let Options { binary, out } = parse(arguments)?;
    let binary = binary.map_or_else(prepare::shipped_server, Ok)?;
    for package in packages(&binary, &out)? {
        println!("{}", package.display());
    }
    Ok(())
}

/// Packs `binary`. The paths of the three packages in `out`.
pub(crate) fn packages(binary: &Path, out: &Path) -> Result<[PathBuf; 3]> {
    let nfpm = prepare::nfpm()?;
    let architecture = std::env::consts::ARCH;
    let name = format!("chronik-{VERSION}-{architecture}-linux");
    let collected = cache().join("package");
    let stage = collected.join(&name);
    let time = source_time();
    collect(binary, &stage)?;
    let mut date = Command::new("find");
    date.arg(&stage).args(["-exec", "touch", "--date", &format!("@{time}"), "{}", "+"]);
    step("dating the files", &mut date)?;
    fs::create_dir_all(out)?;

    let archive = out.join(format!("{name}.tar.gz"));
    let mut tar = Command::new("tar");
    tar.args(["--create", "--gzip", "--sort=name", "--owner=0", "--group=0", "--numeric-owner"]);
    tar.arg("--file").arg(&archive).arg("--directory").arg(&collected).arg(&name);
    step("packing the archive", &mut tar)?;

    let glibc = glibc_needed(&fs::read(binary)?)?;
    let pack = |format: &str, file: String| -> Result<PathBuf> {
        let package = out.join(file);
        let mut nfpm = Command::new(&nfpm);
        nfpm.current_dir(root()).args(["package", "--config", "packaging/nfpm.yaml", "--packager", format]);
        nfpm.arg("--target").arg(std::path::absolute(&package)?).stdout(Stdio::null());
        nfpm.env("STAGE", &stage).env("VERSION", VERSION).env("ARCH", go_architecture()).env("GLIBC", &glibc);
        step(&format!("packing the {format}"), nfpm.env("SOURCE_DATE_EPOCH", &time))?;
        Ok(package)
    };
    let deb = pack("deb", format!("chronik_{VERSION}-1_{}.deb", go_architecture()))?;
    let rpm = pack("rpm", format!("chronik-{VERSION}-1.{architecture}.rpm"))?;
    Ok([archive, deb, rpm])
}

/// Fills an empty directory with everything that is packed.
fn collect(binary: &Path, stage: &Path) -> Result<()> {
    let _ = fs::remove_dir_all(stage);
    fs::create_dir_all(stage)?;
    let server = stage.join("chronik-server");
    step("stripping the server", Command::new("strip").arg("-o").arg(&server).arg(binary))?;
    for (source, target) in FILES {
        copy(&root().join(source), &stage.join(target))?;
    }
    for (shell, file) in COMPLETIONS {
        let printed = Command::new(&server).args(["completions", shell]).output()?;
        ensure!(printed.status.success(), "completions {shell}: {}", String::from_utf8_lossy(&printed.stderr));
        write(&stage.join("completions").join(file), &printed.stdout)?;
    }
    copy_pages(&root().join("docs"), &stage.join("docs"))?;
    manual(&stage.join("man"))
}

/// The manual pages, compressed as the systems expect them.
fn manual(directory: &Path) -> Result<()> {
    step("building the manual", linted(cargo().args(["build", "--workspace", "--example", "manual"])))?;
    step("writing the manual", Command::new(cache().with_file_name("debug").join("examples/manual")).arg(directory))?;
    let pages = fs::read_dir(directory)?.map(|entry| Ok(entry?.path())).collect::<Result<Vec<_>>>()?;
    step("compressing the manual", Command::new("gzip").args(["--no-name", "--best"]).args(pages))
}

/// Copies the Markdown pages and the pictures of a directory and of those below it.
fn copy_pages(from: &Path, to: &Path) -> Result<()> {
    for entry in fs::read_dir(from)? {
        let (path, target) = (from.join(entry?.file_name()), to);
        let target = target.join(path.file_name().context("an entry has a name")?);
        if path.is_dir() {
            copy_pages(&path, &target)?;
        } else if path.extension().is_some_and(|extension| extension == "md" || extension == "png") {
            copy(&path, &target)?;
        }
    }
    Ok(())
}

fn copy(source: &Path, target: &Path) -> Result<()> {
    write(target, &fs::read(source).with_context(|| source.display().to_string())?)
}

fn write(target: &Path, bytes: &[u8]) -> Result<()> {
    fs::create_dir_all(target.parent().context("a file lies in a directory")?)?;
    Ok(fs::write(target, bytes)?)
}

/// The newest version of the C library whose functions the program calls: `2.34` for `GLIBC_2.34`.
fn glibc_needed(program: &[u8]) -> Result<String> {
    const MARK: &[u8] = b"GLIBC_2.";
    let minors = program.windows(MARK.len()).enumerate().filter(|(_, window)| *window == MARK).filter_map(|(at, _)| {
        let digits = program[at + MARK.len()..].iter().take_while(|byte| byte.is_ascii_digit());
        String::from_utf8(digits.copied().collect()).ok()?.parse::<u32>().ok()
    });
    Ok(format!("2.{}", minors.max().context("the server does not use the GNU C library")?))
}

/// This machine's architecture by Go's name, which nfpm translates for each kind of package.
fn go_architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

/// The time of the packed files: that of the commit, so that the same sources give the same packages.
fn source_time() -> String {
    let git = Command::new("git").args(["log", "-1", "--format=%ct"]).current_dir(root()).output();
    let time = git.ok().filter(|git| git.status.success()).and_then(|git| String::from_utf8(git.stdout).ok());
    std::env::var("SOURCE_DATE_EPOCH").ok().or(time).map_or_else(|| "0".to_owned(), |time| time.trim().to_owned())
}

fn parse(arguments: &[String]) -> Result<Options> {
    let mut options = Options { binary: None, out: cache().with_file_name("packages") };
    let mut rest = arguments.iter();
    while let Some(argument) = rest.next() {
        let mut value = || rest.next().map(PathBuf::from).with_context(|| format!("{argument} needs a value"));
        match argument.as_str() {
            "--binary" => options.binary = Some(value()?),
            "--out" => options.out = value()?,
            other => bail!("unknown argument `{other}`\n\nusage: cargo xtask package [--binary PATH] [--out DIR]"),
        }
    }
    Ok(options)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_version_of_the_c_library_counts() {
        let program = b"\0GLIBC_2.9\0GLIBC_2.34\0GLIBC_PRIVATE\0GLIBC_2.2.5\0";
        assert_eq!(glibc_needed(program).unwrap(), "2.34");
        assert!(glibc_needed(b"static").is_err());
    }

    #[test]
    fn the_pages_are_packed_with_their_pictures() {
        let stage = std::env::temp_dir().join(format!("chronik-pages-{}", std::process::id()));
        copy_pages(&root().join("docs"), &stage).unwrap();
        let packed = ["operate/console.md", "console.png"].map(|file| stage.join(file).is_file());
        fs::remove_dir_all(stage).unwrap();
        assert_eq!(packed, [true, true]);
    }

    #[test]
    fn arguments_are_read() {
        let options = parse(&["--binary", "b", "--out", "o"].map(str::to_owned)).unwrap();
        assert_eq!(options, Options { binary: Some("b".into()), out: "o".into() });
        assert!(parse(&["--binary".to_owned()]).is_err());
        assert!(parse(&["-x".to_owned()]).is_err());
    }
}
