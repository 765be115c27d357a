//! Memory allocator of the server process and its settings.
//!
//! It becomes the global allocator of every program that links this crate with the feature `jemalloc`.

mod memory_pressure;

pub use memory_pressure::watch_memory;

#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// Settings that jemalloc reads before `main`. Two arenas, because memory freed in one arena cannot be reused by
/// another. Free pages are returned to the system within half a second.
// SAFETY: jemalloc reads this symbol as a pointer to a NUL-terminated string. The string is constant, and no other item
// of the program has this name.
#[unsafe(export_name = "malloc_conf")]
static ALLOCATOR_SETTINGS: AllocatorSettings = AllocatorSettings(
    c"background_thread:true,max_background_threads:1,narenas:2,dirty_decay_ms:500,muzzy_decay_ms:0".as_ptr(),
);

#[repr(transparent)]
struct AllocatorSettings(*const std::ffi::c_char);

// SAFETY: the pointer refers to a constant, which every thread may read.
unsafe impl Sync for AllocatorSettings {}
