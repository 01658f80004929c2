// EtcdAPI: the messages of etcd's API as swift-protobuf types, for clients, tools and tests.
//
// `Protos/generate.sh` makes `Generated/` from the `.proto` files in `Protos/`. The server does not link this target:
// its codecs are in `Wire`.
