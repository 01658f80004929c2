import CMartletPlatform
import MartletPrimitives

/// Hashes and checks passwords with bcrypt. One hash takes tens of milliseconds: see `PasswordQueue`.
struct PasswordHasher: Sendable {
    static let costDefault = 10
    /// bcrypt ignores the bytes of a password beyond this length.
    static let passwordBytesMax = 72

    /// `--bcrypt-cost`. Each increment doubles the time for a hash.
    let cost: Int

    /// Hashes a password of at most `passwordBytesMax` bytes. Returns nil if the password contains a zero byte.
    func hash(_ password: Bytes) -> Bytes? {
        var random = SystemRandomNumberGenerator()
        let salt = (0..<16).map { _ in UInt8.random(in: 0...255, using: &random) }

        var setting = [CChar](repeating: 0, count: Int(MARTLET_BCRYPT_CAPACITY))
        guard martlet_bcrypt_setting(Int32(cost), salt, &setting) == 0 else { return nil }
        return Self.hash(password, setting)
    }

    /// Returns whether a password matches a hash that Martlet or etcd has made.
    static func matches(_ password: Bytes, _ hash: Bytes) -> Bool {
        let isBcryptHash = hash.count == 60 && hash.array.starts(with: Array("$2".utf8)) && hash[3] == UInt8(ascii: "$")
        guard isBcryptHash else { return false }

        // etcd labels its hashes `2a`, but computes the variant that the system's library calls `2b`.
        var setting = hash.array.map { CChar(truncatingIfNeeded: $0) } + [0]
        setting[2] = CChar(truncatingIfNeeded: UInt8(ascii: "b"))

        // etcd 3.5 takes passwords of any length, and the system's library refuses very long ones.
        let truncated = Bytes(Array(password.array.prefix(passwordBytesMax)))
        guard let result = Self.hash(truncated, setting), result.count == hash.count else { return false }

        // The comparison takes constant time, so that timing reveals nothing about the hash.
        return zip(result.array, hash.array).dropFirst(3).reduce(UInt8(0)) { $0 | ($1.0 ^ $1.1) } == 0
    }

    private static func hash(_ password: Bytes, _ setting: [CChar]) -> Bytes? {
        guard !password.array.contains(0) else { return nil }

        let text = password.array.map { CChar(truncatingIfNeeded: $0) } + [0]
        var hash = [CChar](repeating: 0, count: Int(MARTLET_BCRYPT_CAPACITY))
        guard martlet_bcrypt(text, setting, &hash) == 0 else { return nil }
        return Bytes(hash.prefix { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) })
    }
}
