import Glibc
import MartletTransport

TaskThreads.start()
// The main thread only sleeps. The command's task exits the process.
Task.detached { exit(await Martletctl.runToExitCode()) }
while true { pause() }
