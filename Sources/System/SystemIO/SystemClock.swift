internal import CMartletPlatform
import MartletIOInterfaces

/// The operating system's monotonic clock.
package struct SystemClock: MonotonicClock {
    package init() {}
    package func now() -> UInt64 { martlet_monotonic_nanoseconds() }
}
