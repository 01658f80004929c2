// Blocks every thread of libdispatch's pool while a task waits and no file can be opened. The pool must grow and run that
// task. Without the replacement of `open` in packaging/link/replacements.c, libdispatch traps instead.
import Dispatch
import Glibc

let started = DispatchSemaphore(value: 0)
let finished = DispatchSemaphore(value: 0)
DispatchQueue.global().async { started.signal() }
started.wait()
// The pool's timer needs descriptors of its own, so it must exist before they run out.
DispatchQueue.global().asyncAfter(deadline: .now() + .milliseconds(100)) { started.signal() }
started.wait()

var none = rlimit(rlim_cur: 0, rlim_max: 0)
precondition(setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &none) == 0)
for _ in 0..<sysconf(Int32(_SC_NPROCESSORS_ONLN)) {
    DispatchQueue.global().async { sleep(600) }
}
DispatchQueue.global().async { finished.signal() }
precondition(finished.wait(timeout: .now() + .seconds(300)) == .success, "the waiting task never ran")
print("the thread pool runs on without file descriptors")
