import MartletCodecFuzzing
import MartletFileFuzzing
import MartletWire

// martlet-fuzz: a coverage-guided fuzzer for the code that reads a client's bytes or files. Only `make fuzz` builds it,
// because it must be linked with libFuzzer.

/// libFuzzer's entry for programs that have a main function of their own. Source: LLVM, `FuzzerInterface.h`.
@_silgen_name("LLVMFuzzerRunDriver")
private func runFuzzer(
    _ count: UnsafeMutablePointer<CInt>,
    _ arguments: UnsafeMutablePointer<UnsafeMutablePointer<UnsafeMutablePointer<CChar>?>>,
    _ test: @convention(c) (UnsafePointer<UInt8>?, Int) -> CInt
) -> CInt

var count = CommandLine.argc
var arguments = CommandLine.unsafeArgv
_ = runFuzzer(&count, &arguments) { bytes, count in
    let input = UnsafeRawBufferPointer(start: bytes, count: count)
    // The first byte selects the fuzz target, and the remaining bytes are its input.
    guard let choice = input.first else { return 0 }
    let rest = UnsafeRawBufferPointer(rebasing: input.dropFirst())
    switch choice % 5 {
    case 0: fuzzHotCodecs(rest)
    case 1: fuzzConnection(rest)
    case 2: fuzzObject(Array(rest))
    default: fuzzFiles(rest)
    }
    return 0
}
