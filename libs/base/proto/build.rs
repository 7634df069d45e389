//! Generates messages and tonic stubs from `/proto`, without an external protobuf compiler.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    // Relative, because several checkouts may share one build folder.
    let root = "../../../proto";
    let files = [
        "clew/metastore/v1/metastore.proto",
        "clew/query/v1/query.proto",
        "clew/raft/v1/raft.proto",
        "clew/shard/v1/shard.proto",
        "tempopb/tempo.proto",
    ];
    println!("cargo:rerun-if-changed={root}");
    let descriptors = protox::compile(files, [root])?;
    tonic_prost_build::configure()
        .bytes(".")
        .btree_map(".")
        // Found traces are moved many times while they are ranked and merged.
        .boxed(".clew.query.v1.FoundTrace.metadata")
        // Only protobuf responses have this copy of the first spanset.
        .boxed(".tempopb.TraceSearchMetadata.spanSet")
        .extern_path(".tempopb.ServiceStatsEntry", "crate::tempopb::ServiceStatsEntry")
        .compile_fds(descriptors)?;
    Ok(())
}
