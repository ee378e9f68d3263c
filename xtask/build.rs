//! Generates what the `generated` directories should hold, for `cargo xtask protos` to copy and for a test to
//! compare.
//!
//! As dependencies of a build script, the generators compile without optimisation.

use prost::Message;
use protox::prost_reflect::prost_types::FileDescriptorSet;
use std::{
    env, fs,
    path::{Path, PathBuf},
};

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;

fn main() -> Result {
    println!("cargo:rerun-if-changed=../api/proto");
    println!("cargo:rerun-if-changed=../consensus/proto");
    println!("cargo:rerun-if-changed=../server/services/proto");
    let out = PathBuf::from(env::var("OUT_DIR")?);
    // The file of a package that no longer exists must not survive from an earlier build.
    fs::remove_dir_all(&out)?;
    let create = |directory| fs::create_dir_all(out.join(directory)).map(|()| out.join(directory));
    messages(&create("api/generated")?)?;
    services(&create("api/grpc/generated")?)?;
    health_messages(&create("server/services/generated")?)?;
    raft_messages(&create("consensus/generated")?)
}

/// Compiles `files`, and stores their descriptors in `out`, without comments. Programs that handle messages
/// whose types they learn at run time (the JSON gateway, reflection) read them.
fn described(files: &[&str], directory: &str, out: &Path) -> Result<FileDescriptorSet> {
    let mut descriptors = protox::compile(files, [directory])?;
    for file in &mut descriptors.file {
        file.source_code_info = None;
    }
    fs::write(out.join("descriptors.bin"), descriptors.encode_to_vec())?;
    Ok(descriptors)
}

fn messages(out: &Path) -> Result {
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
    let descriptors = described(&files, "../api/proto", out)?;
    let mut config = prost_build::Config::new();
    config.bytes(["."]);
    config.enable_type_names();
    for message in ["RequestOp", "ResponseOp"] {
        config.extern_path(format!(".etcdserverpb.{message}"), format!("crate::pb::operation::{message}"));
    }
    Ok(config.out_dir(out).compile_fds(descriptors)?)
}

/// Client and server stubs over `oxetcd-api`'s messages.
fn services(out: &Path) -> Result {
    let descriptors = protox::compile(["rpc.proto", "v3lock.proto", "v3election.proto"], ["../api/proto"])?;
    let mut builder = tonic_prost_build::configure().out_dir(out);
    for package in ["mvccpb", "authpb", "etcdserverpb", "v3lockpb", "v3electionpb"] {
        builder = builder.extern_path(format!(".{package}"), format!("::oxetcd_api::{package}"));
    }
    Ok(builder.compile_fds(descriptors)?)
}

fn health_messages(out: &Path) -> Result {
    let descriptors = described(&["grpc/health/v1/health.proto"], "../server/services/proto", out)?;
    Ok(prost_build::Config::new().out_dir(out).compile_fds(descriptors)?)
}

fn raft_messages(out: &Path) -> Result {
    let descriptors = protox::compile(["raft.proto", "record.proto", "snap.proto"], ["../consensus/proto"])?;
    Ok(prost_build::Config::new().bytes(["."]).out_dir(out).compile_fds(descriptors)?)
}
