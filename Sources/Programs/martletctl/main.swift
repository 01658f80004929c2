import Glibc
import Transport

TaskThreads.start()
Task.detached { exit(await Martletctl.runToExitCode()) }
while true { pause() }
