#!/bin/sh
# Regenerates ../Generated from the .proto files here, and the messages that only the tests use.
# Needs on PATH: protoc (3.21 or later) and protoc-gen-swift of the swift-protobuf version in Package.resolved
# (in a checkout of it: swift build -c release --product protoc-gen-swift).
set -eu
cd "$(dirname "$0")"
generated=../Generated
tests=../../../../Tests/Computing/WireTests/Generated

generate() { # OUTPUT VISIBILITY FILE...
    out=$1
    visibility=$2
    shift 2
    rm -rf "$out"
    mkdir -p "$out"
    protoc --proto_path=. \
        --swift_out="$out" \
        --swift_opt=Visibility="$visibility" \
        --swift_opt=UseAccessLevelOnImports=true \
        --swift_opt=FileNaming=PathToUnderscores \
        "$@"
}

generate "$generated" Package $(find . -name '*.proto' ! -path './raftpb/*' | sed 's|^\./||' | LC_ALL=C sort)
generate "$tests" Internal raftpb/raft.proto

# The payloads of log entries contain the API's requests, so they are generated with those. No binary uses them.
mv "$generated/etcdserverpb_raft_internal.pb.swift" "$generated/membershippb_membership.pb.swift" "$tests"
sed -i '/^package import SwiftProtobuf$/i package import MartletEtcdAPI' "$tests/etcdserverpb_raft_internal.pb.swift"
