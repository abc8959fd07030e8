//! Makes glibc's allocator return freed memory to the system. The allocators of other systems do so unasked.

/// Fixes the sizes from which freed memory is returned at once. By default glibc raises them with each large block, until
/// each thread may keep 64 MiB.
pub fn limit_spare_heap() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    for (parameter, bytes) in [(libc::M_MMAP_THRESHOLD, 4 << 20), (libc::M_TRIM_THRESHOLD, 8 << 20)] {
        // SAFETY: the call takes numbers, and changes no allocated block.
        unsafe { libc::mallopt(parameter, bytes) };
    }
}

/// Returns the free pages between allocated blocks. It locks each arena in turn, for up to some milliseconds.
pub fn trim_heap() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    // SAFETY: the call changes no allocated block.
    unsafe {
        libc::malloc_trim(0);
    }
}
