/// A member of another cluster that descends from the same data as the reporting member's, and serves too.
package struct SplitClusterMember: Report {
    package var name = ""
    /// Its peer URL, or the address from which it connects.
    package var place = ""
    /// What its cluster is to the reporting member's: "descendant", "ancestor" or "sibling".
    package var kinship = ""

    package init() {}

    package init(name: String, place: String, kinship: String) {
        // The other member chooses these texts.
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
