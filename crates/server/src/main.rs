//! Entry point of the server process.

fn main() -> std::process::ExitCode {
    #[cfg(feature = "jemalloc")]
    let watch_memory = server::allocator::watch_memory;
    #[cfg(not(feature = "jemalloc"))]
    let watch_memory = || {};
    server::main(storage_engines::Engines::built_in(), watch_memory)
}
