//! Generates what `api/generated` should hold, for `cargo xtask protos` to copy and for a test to compare.
//!
//! This is a build script because `oxetcd-grpc`'s has the same dependencies, which are thus compiled only once.
//!
//! The descriptors are kept beside the messages, without comments: programs that handle messages whose types they
//! learn at run time (the JSON gateway, reflection) read them.

use prost::Message;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=../api/proto");
    let files = [
        "rpc.proto",
        "kv.proto",
        "auth.proto",
        "lease.proto",
        "membership.proto",
        "raft_internal.proto",
        "etcdserver.proto",
        "v3lock.proto",
        "v3election.proto",
    ];
    let mut descriptors = protox::compile(files, ["../api/proto"])?;
    for file in &mut descriptors.file {
        file.source_code_info = None;
    }
    let out = std::path::PathBuf::from(std::env::var("OUT_DIR")?);
    // The file of a package that no longer exists must not survive from an earlier build.
    std::fs::remove_dir_all(&out)?;
    std::fs::create_dir(&out)?;
    std::fs::write(out.join("descriptors.bin"), descriptors.encode_to_vec())?;
    let mut config = prost_build::Config::new();
    config.bytes(["."]);
    config.enable_type_names();
    for message in ["RequestOp", "ResponseOp"] {
        config.extern_path(format!(".etcdserverpb.{message}"), format!("crate::pb::operation::{message}"));
    }
    config.compile_fds(descriptors)?;
    Ok(())
}
