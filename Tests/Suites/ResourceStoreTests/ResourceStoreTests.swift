import Testing

/// Tests of the library for objects. They run one at a time, because several of them start servers.
@Suite("ResourceStore", .serialized, .timeLimit(.minutes(5))) struct ResourceStoreTests {}
