//! See `crates/testing/fuzzing/src/`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let target = fuzzing::target("import_json");
    (target.run)(data);
});
