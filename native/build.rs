fn main() {
    #[cfg(feature = "node")]
    {
        napi_build::setup();
        // napi-derive writes the exported types to this folder, for tools/bootstrap/addon-types.mjs.
        println!("cargo::rustc-env=NAPI_TYPE_DEF_TMP_FOLDER={}", std::env::var("OUT_DIR").expect("cargo sets OUT_DIR"));
    }
}
