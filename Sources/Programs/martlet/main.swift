// martlet is the server's binary. It only collects the arguments and the environment, and passes them to `ServerMain`.

import Glibc
import MartletIOInterfaces
import MartletServer
import MartletSystemIO

// This must run before any thread starts, so that only the main thread receives the stop signals.
ProcessControl.blockStopSignals()

var environment: [String: String] = [:]
var entry = environ
while let text = entry.pointee {
    let pair = String(cString: text).split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
    if pair.count == 2 { environment[String(pair[0])] = String(pair[1]) }
    entry += 1
}

ServerMain.run(arguments: ProcessArguments.words, environment: environment)
