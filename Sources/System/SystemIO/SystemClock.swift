internal import CPlatform
import IOInterfaces

/// The operating system's monotonic clock.
package struct SystemClock: MonotonicClock {
    package init() {}
    package func now() -> UInt64 { martlet_monotonic_nanoseconds() }
}
