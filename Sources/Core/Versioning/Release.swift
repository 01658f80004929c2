/// The release that this tree builds. It has a target of its own, because the server and the tools share no other
/// target that is cheap to rebuild.
package enum Release {
    /// The version of all programs. The scripts that make the packages and the image read this line.
    package static let version = "0.10.0"
}
