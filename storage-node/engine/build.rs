//! Lets RocksDB's event listeners link against the library that `build-rocksdb` makes.
//!
//! That library has no C++ type information, as in RocksDB's own release builds. For a prebuilt library the binding compiles its listener with type
//! information, which then refers to that of a base class. Nothing ever reads it, so a linker script provides the symbol where it is missing.

use std::{env, error::Error, fs};

#[expect(clippy::disallowed_methods, reason = "cargo speaks to a build script through the environment")]
fn main() -> Result<(), Box<dyn Error>> {
    let folder = env::var("OUT_DIR")?;
    fs::write(format!("{folder}/rocksdb-typeinfo.ld"), "PROVIDE_HIDDEN(_ZTIN7rocksdb12CustomizableE = 0);\n")?;
    println!("cargo::rustc-link-search=native={folder}");
    println!("cargo::rustc-link-lib=dylib:+verbatim=rocksdb-typeinfo.ld");
    println!("cargo::rerun-if-changed=build.rs");
    Ok(())
}
