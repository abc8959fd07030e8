//! The memory that this process may use. Both sides share this: a system without cgroups lacks their files.

use std::fs;
use std::path::Path;

/// Returns the machine's memory in bytes, or none if the system does not tell it.
pub fn machine_memory_bytes() -> Option<u64> {
    // SAFETY: the calls take and return numbers.
    let [pages, page_bytes] = unsafe { [libc::sysconf(libc::_SC_PHYS_PAGES), libc::sysconf(libc::_SC_PAGESIZE)] };
    u64::try_from(pages).ok()?.checked_mul(u64::try_from(page_bytes).ok()?)
}

/// Returns the lowest memory limit in bytes of this process's cgroup and its ancestors, in version 1 or 2.
pub fn cgroup_memory_bytes() -> Option<u64> {
    lowest_limit(&fs::read_to_string("/proc/self/cgroup").ok()?, Path::new("/sys/fs/cgroup"))
}

/// `memberships` has the lines `id:controllers:path` (`man 7 cgroups`).
fn lowest_limit(memberships: &str, mount: &Path) -> Option<u64> {
    let limit_of = |line: &str| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        let names: &[&str] = match controllers {
            "" => &["memory.max", "memory.high"],
            _ if controllers.split(',').any(|name| name == "memory") => &["memory.limit_in_bytes"],
            _ => return None,
        };
        // A container may see the host's path, and have its own cgroup mounted as the root.
        let groups = Path::new(path.trim_start_matches('/')).ancestors();
        let files =
            groups.flat_map(|group| names.iter().map(move |name| mount.join(controllers).join(group).join(name)));
        files.filter_map(|file| fs::read_to_string(file).ok()?.trim().parse::<u64>().ok()).min()
    };
    memberships.lines().filter_map(limit_of).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit(memberships: &str, files: &[(&str, &str)]) -> Option<u64> {
        let mount = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let file = mount.path().join(name);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, text).unwrap();
        }
        lowest_limit(memberships, mount.path())
    }

    #[test]
    fn the_lowest_limit_of_the_ancestors_applies() {
        let files = [("a/memory.max", "700\n"), ("a/b:c/memory.max", "max\n"), ("other/memory.max", "1\n")];
        assert_eq!(limit("0::/a/b:c\n", &files), Some(700));
        assert_eq!(limit("0::/\n", &[("memory.max", "700\n"), ("memory.high", "600\n")]), Some(600));
        assert_eq!(limit("0::/\n", &[("memory.max", "max\n")]), None);
    }

    #[test]
    fn a_container_of_version_1_has_its_limit_at_the_root() {
        let memberships = "5:cpu,cpuacct:/docker/1\n4:memory:/docker/1\n0::/\nnonsense\n:\n";
        assert_eq!(limit(memberships, &[("memory/memory.limit_in_bytes", "900\n")]), Some(900));
    }

    #[test]
    fn the_machine_has_memory() {
        assert!(machine_memory_bytes().unwrap() > 64 << 20);
    }
}
