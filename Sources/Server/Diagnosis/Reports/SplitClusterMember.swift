/// A running member of another cluster that descends from the same data as the reporting member's cluster.
package struct SplitClusterMember: Report {
    package var name = ""
    /// The member's peer URL, or the address from which it connects.
    package var place = ""
    /// The relation of its cluster to the reporting member's cluster: "descendant", "ancestor" or "sibling".
    package var kinship = ""

    package init() {}

    package init(name: String, place: String, kinship: String) {
        // The lengths are limited, because the texts come from the other member.
        self.name = String(name.unicodeScalars.prefix(100))
        self.place = String(place.unicodeScalars.prefix(300))
        self.kinship = kinship
    }

    package mutating func list(_ field: inout ReportFields) {
        field("name", &name)
        field("place", &place)
        field("kinship", &kinship)
    }
}
