"""The archive, the Debian package and the RPM: what is in them, and what an installation does."""

import os
import re
import shutil
import subprocess
import tarfile
from pathlib import Path

from harness.containers import ROOT
from harness.context import equal
from harness.registry import Skipped, breadth, case, needs
from harness.rpm import CONFIG, NOREPLACE, Rpm
from harness.throwaway import ThrowAwayRoot

UNIT = "/usr/lib/systemd/system/chronik.service"
SETTINGS = "/etc/chronik/chronik.toml"
DATA = "/var/lib/chronik"
# In both packages, at the same place.
FILES = {
    "/usr/bin/chronik-server",
    UNIT,
    SETTINGS,
    "/usr/share/man/man1/chronik-server.1.gz",
    "/usr/share/man/man1/chronik-server-start.1.gz",
    "/usr/share/bash-completion/completions/chronik-server",
    "/usr/share/fish/vendor_completions.d/chronik-server.fish",
    "/usr/share/doc/chronik/examples/cluster.toml",
    "/usr/share/doc/chronik/docs/operate/install.md",
    "/usr/share/doc/chronik/docs/console.png",
}


@breadth
@needs("packages")
@case(only_chronik=True)
def archive(cx):
    with tarfile.open(package("*.tar.gz")) as packed:
        names = packed.getnames()
        (top,) = {name.partition("/")[0] for name in names}
        equal({(member.uid, member.gid) for member in packed}, {(0, 0)}, "owners")
        packed.extractall(cx.directory, filter="data")
    content = cx.directory / top
    found = {str(path.relative_to(content)) for path in content.rglob("*") if path.is_file()}
    wanted = {"chronik-server", "LICENSE", "config/chronik.toml", "systemd/chronik.service", "man/chronik-server.1.gz"}
    wanted |= {"completions/chronik-server.bash", "completions/_chronik-server", "completions/chronik-server.fish"}
    assert wanted | named_pages(content / "chronik-server") <= found, wanted - found
    version = subprocess.run([content / "chronik-server", "version"], check=True, capture_output=True, text=True).stdout
    assert version.split()[1].partition("+")[0] in top, f"{version} in {top}"


@breadth
@needs("packages")
@case(only_chronik=True)
def rpm_says_what_it_installs(cx):
    rpm = Rpm(package("*.rpm"))
    wanted = FILES | {"/usr/share/zsh/site-functions/_chronik-server", "/usr/share/licenses/chronik/LICENSE"}
    assert wanted <= rpm.files.keys(), wanted - rpm.files.keys()
    for path in wanted:
        mode, flags = rpm.files[path]
        equal(mode & 0o777, 0o755 if path.startswith("/usr/bin/") else 0o644, path)
        equal(
            flags & (CONFIG | NOREPLACE),
            CONFIG | NOREPLACE if path == SETTINGS else 0,
            f"{path}: an edited file is kept",
        )
    equal(rpm.values["name"], ["chronik"])
    equal(rpm.values["licence"], ["Apache-2.0"])
    assert any(re.match(r"libc\.so\.6\(GLIBC_2\.\d+\)\(64bit\)$", name) for name in rpm.values["requires"])
    for script in ("after_install", "before_remove", "after_remove"):
        (text,) = rpm.values[script]
        equal(text.strip(), (ROOT / f"packaging/scripts/{script.replace('_', '-')}.sh").read_text().strip(), script)


@breadth
@needs("packages")
@case(only_chronik=True)
def scripts_of_the_rpm(cx):
    """rpm gives them the number of versions that are there: 1 at an installation, 2 at an upgrade, 0 after the removal."""
    machine = throwaway(cx)
    after_install, before_remove, after_remove = (
        machine.copy(ROOT / f"packaging/scripts/{name}.sh", f"/{name}.sh") for name in ("after-install", "before-remove", "after-remove")
    )
    machine.run("sh", after_install, "1")
    machine.run("sh", after_install, "2")
    machine.run("sh", before_remove, "1")
    machine.run("sh", after_remove, "1")
    equal(machine.run("stat", "-c", "%U:%G %a", DATA), "chronik:chronik 700\n")
    machine.run("touch", f"{DATA}/a-record")
    machine.run("sh", before_remove, "0")
    assert "are kept" in machine.run("sh", after_remove, "0")
    machine.run("test", "-f", f"{DATA}/a-record")


@breadth
@needs("packages")
@case(only_chronik=True)
def deb_is_installed_upgraded_and_removed(cx):
    if shutil.which("dpkg") is None:
        raise Skipped("dpkg is not here: it comes with Debian, and as a package of other systems")
    machine = throwaway(cx)
    deb = machine.copy(package("*.deb"), "/chronik.deb")
    # Triggers belong to other packages: the index of manual pages takes its time.
    dpkg = ["dpkg", "--no-triggers"]
    machine.run(*dpkg, "--install", deb)
    listed = set(machine.run("dpkg", "--listfiles", "chronik").splitlines())
    wanted = FILES | {"/usr/share/zsh/vendor-completions/_chronik-server", "/usr/share/doc/chronik/copyright"}
    assert wanted <= listed, wanted - listed
    equal(machine.run("stat", "-c", "%U:%G %a", DATA), "chronik:chronik 700\n")
    equal(machine.run("getent", "passwd", "chronik").split(":")[5:], [DATA, "/usr/sbin/nologin\n"])
    machine.run("bash", "-c", "source /usr/share/bash-completion/completions/chronik-server && complete -p chronik-server")

    unit = (ROOT / "packaging/systemd/chronik.service").read_text()
    user, command = (re.search(f"^{key}=(.+)$", unit, re.MULTILINE)[1] for key in ("User", "ExecStart"))
    as_user = ["setpriv", "--reuid", user, "--regid", user, "--clear-groups"]
    card = machine.run("timeout", "--preserve-status", "3", *as_user, *command.split())
    assert "single node 1" in card and DATA in card, card

    machine.run("sh", "-c", f"echo '# ours' >> {SETTINGS}")
    machine.run(*dpkg, "--install", deb)
    machine.run(*dpkg, "--remove", "chronik")
    machine.run("test", "!", "-e", "/usr/bin/chronik-server")
    machine.run("grep", "# ours", SETTINGS)
    assert f"{DATA} are kept" in machine.run(*dpkg, "--purge", "chronik")
    machine.run("test", "!", "-e", SETTINGS)
    machine.run("test", "-f", f"{DATA}/node.properties")


def throwaway(cx):
    machine = ThrowAwayRoot(cx.directory / "machine")
    cx.use_cluster(machine)
    return machine


def package(pattern):
    (found,) = Path(os.environ["E2E_PACKAGES"]).glob(pattern)
    return found


def named_pages(server):
    """The pages that texts of the program name."""
    return {page.decode() for page in re.findall(rb"docs/[a-z/-]+\.md", server.read_bytes())}
