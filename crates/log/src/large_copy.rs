//! Copies batches into the memory of the write-ahead log.
//!
//! That memory is used in turns and is larger than the processor's caches, so a plain copy waits for each line that it
//! overwrites. The code is `unsafe` because the target may be uninitialised, and for the processor's own instructions.

/// Smaller copies gain nothing from a special method.
#[cfg(any(test, target_arch = "x86_64"))]
pub(crate) const LARGE_BYTES: usize = 32 << 10;

/// Works like [`std::ptr::copy_nonoverlapping`].
///
/// # Safety
/// The conditions of that function hold.
pub(crate) unsafe fn copy(source: *const u8, target: *mut u8, length: usize) {
    #[cfg(target_arch = "x86_64")]
    if length >= LARGE_BYTES {
        // SAFETY: the caller vouches for the ranges, and the length is large.
        return unsafe { x86::Method::of_processor().copy(source, target, length) };
    }
    // SAFETY: the caller vouches for the ranges.
    unsafe { std::ptr::copy_nonoverlapping(source, target, length) }
}

#[cfg(target_arch = "x86_64")]
mod x86 {
    use std::arch::x86_64::{
        __cpuid, __m128i, _MM_HINT_T1, _mm_loadu_si128, _mm_prefetch, _mm_sfence, _mm_store_si128, _mm_stream_si128,
    };
    use std::ptr::copy_nonoverlapping;
    use std::sync::LazyLock;

    const LINE_BYTES: usize = 64;
    const PREFETCH_DISTANCE_BYTES: usize = 4 << 10;

    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    pub(super) enum Method {
        /// Writes past the caches, without reading the target.
        Streaming,
        /// Reads the target into the cache ahead of the writes. On Intel's Skylake servers, streaming takes twice as long.
        Prefetching,
    }

    impl Method {
        pub(super) fn of_processor() -> Method {
            // CPUID is slow in a virtual machine.
            static METHOD: LazyLock<Method> = LazyLock::new(|| Method::of_signature(__cpuid(1).eax));
            *METHOD
        }

        /// Skylake, Cascade Lake and Cooper Lake servers have family 6 and model 0x55, and differ in the stepping.
        pub(super) fn of_signature(signature: u32) -> Method {
            if signature & 0x0fff_0ff0 == 0x0005_0650 { Method::Prefetching } else { Method::Streaming }
        }

        /// # Safety
        /// The conditions of [`copy_nonoverlapping`] hold, and `length` is at least three lines.
        pub(super) unsafe fn copy(self, source: *const u8, target: *mut u8, length: usize) {
            // The header of a batch is changed and read at once, so it stays in the cache.
            let head = target.align_offset(LINE_BYTES) + 2 * LINE_BYTES;
            let end = head + (length - head) / LINE_BYTES * LINE_BYTES;
            // SAFETY: each access lies within its range, and `target` is aligned from `head` on. A prefetch is no access.
            unsafe {
                copy_nonoverlapping(source, target, head);
                for at in (head..end).step_by(LINE_BYTES) {
                    let (from, to) = (source.add(at).cast::<__m128i>(), target.add(at).cast::<__m128i>());
                    let line = [0, 1, 2, 3].map(|part| (to.add(part), _mm_loadu_si128(from.add(part))));
                    match self {
                        Method::Streaming => line.into_iter().for_each(|(to, bytes)| _mm_stream_si128(to, bytes)),
                        Method::Prefetching => {
                            _mm_prefetch::<_MM_HINT_T1>(target.wrapping_add(at + PREFETCH_DISTANCE_BYTES).cast());
                            line.into_iter().for_each(|(to, bytes)| _mm_store_si128(to, bytes));
                        }
                    }
                }
                copy_nonoverlapping(source.add(end), target.add(end), length - end);
                _mm_sfence();
            }
        }
    }
}

#[cfg(all(test, target_arch = "x86_64"))]
mod tests {
    use super::LARGE_BYTES;
    use super::x86::Method;

    #[test]
    fn both_methods_write_exactly_their_range() {
        let source: Vec<u8> = (0..LARGE_BYTES + 200).map(|at| ((at * 31) >> 3) as u8).collect();
        for method in [Method::Streaming, Method::Prefetching] {
            for (start, length) in (0..70).flat_map(|shift| [(shift, LARGE_BYTES), (shift, LARGE_BYTES + 2 * shift)]) {
                let mut expected = vec![7; source.len() + 70];
                let mut target = expected.clone();
                expected[start..start + length].copy_from_slice(&source[1..=length]);
                // SAFETY: both slices have this length, and belong to different vectors.
                unsafe { method.copy(source[1..=length].as_ptr(), target[start..start + length].as_mut_ptr(), length) };
                assert!(target == expected, "{method:?}: {length} bytes from {start}");
            }
        }
    }

    #[test]
    fn only_skylake_servers_prefetch() {
        let (skylake, cascade_lake, ice_lake, milan) = (0x0005_0654, 0x0005_0657, 0x0006_06a6, 0x00a0_0f11);
        assert_eq!([skylake, cascade_lake].map(Method::of_signature), [Method::Prefetching; 2]);
        assert_eq!([ice_lake, milan].map(Method::of_signature), [Method::Streaming; 2]);
    }
}
