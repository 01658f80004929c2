import Testing

/// Tests the keys and the texts of objects, without a store.
@Suite("Keys and texts of objects") enum ResourceCodecTests {}
