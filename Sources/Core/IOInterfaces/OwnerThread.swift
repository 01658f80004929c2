internal import CMartletPlatform

/// Remembers which thread owns some state, so that entry points can assert it.
package struct OwnerThread: Sendable {
    private var thread: UInt

    /// Makes the calling thread the owner.
    package init() { thread = martlet_thread() }

    /// Makes the calling thread the new owner. The previous owner must no longer use the state.
    package mutating func adopt() { thread = martlet_thread() }

    /// True if the calling thread is the owner.
    package var isCurrent: Bool { thread == martlet_thread() }
}
