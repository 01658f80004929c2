/// Formats a number with a fixed number of decimals. Returns "-" if it is not finite or has more than 15 digits.
package func fixedPoint(_ value: Double, _ decimals: Int) -> String {
    guard value.isFinite, abs(value) < 1e15 else { return "-" }

    var scale = 1.0
    for _ in 0..<decimals { scale *= 10 }
    let scaled = Int64((abs(value) * scale).rounded())

    let whole = "\(value < 0 && scaled != 0 ? "-" : "")\(scaled / Int64(scale))"
    if decimals == 0 { return whole }
    let fraction = "\(scaled % Int64(scale))"
    return whole + "." + String(repeating: "0", count: decimals - fraction.count) + fraction
}
