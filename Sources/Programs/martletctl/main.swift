import Glibc
import MartletTransport

TaskThreads.start()
Task.detached { exit(await Martletctl.runToExitCode()) }
while true { pause() }
