/// A seed that has found a fault. Every test run repeats it.
package struct KnownSeed: Sendable {
    package let seed: UInt64
    package let steps: Int
    package let members: Int?
    /// The generation of faults in that run; see `SimulationOptions.generation`.
    package let generation: Int
    /// The fault that the seed found.
    package let what: String
}

/// The seeds that every test run runs.
package let knownSeeds: [KnownSeed] = [
    KnownSeed(
        seed: 5080, steps: 12_000, members: nil, generation: 1,
        what: "a power loss kept an append's entries but not its hard state, and the member crashed at every start"),
    KnownSeed(
        seed: 100_855, steps: 12_000, members: nil, generation: 1,
        what: "a sole voter answered reads from its applied state, but a learner had applied more"),
    KnownSeed(
        seed: 200_038, steps: 12_000, members: 1, generation: 1,
        what: "a write failed while a torn tail was being zeroed, and every later start refused the log"),
    KnownSeed(
        seed: 702_666, steps: 12_000, members: nil, generation: 2,
        what: "a damaged record that a write transaction met ended the process without the reason"),
    KnownSeed(
        seed: 800_642, steps: 12_000, members: nil, generation: 2,
        what: "without pre-vote, the only electable member never learned the other's higher term, so none led"),
    KnownSeed(
        seed: 2_209_291, steps: 12_000, members: nil, generation: 2,
        what: "the term of a torn append was forgotten after its entries had been applied, and the next start crashed"),
    KnownSeed(
        seed: 159, steps: 12_000, members: nil, generation: 5,
        what: "the simulator counted a learner when it restored a majority, and waited for a leader in vain"),
    KnownSeed(
        seed: 2241, steps: 12_000, members: nil, generation: 5,
        what: "an intact member won the election and the restored majority stopped; the simulator expected a leader"),
    KnownSeed(
        seed: 44, steps: 12_000, members: nil, generation: 6,
        what: "the simulated operator deleted keys without a user while authentication was on"),
    KnownSeed(
        seed: 14_533, steps: 12_000, members: nil, generation: 6,
        what: "the checker did not allow an isolated member to campaign when a restart had made it the sole voter"),
    KnownSeed(
        seed: 673, steps: 12_000, members: nil, generation: 7,
        what: "the simulator expected a torn sync mark to prove that a log was cut"),
    KnownSeed(
        seed: 3165, steps: 12_000, members: nil, generation: 8,
        what: "a large history kept an idle cluster from pausing, although the retention allowed no compaction"),
    KnownSeed(
        seed: 150_402, steps: 12_000, members: nil, generation: 9,
        what: "an election outlasted a write while the simulator had switched off the timeouts of requests"),
]
