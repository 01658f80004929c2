/// Levenshtein's edit distance: the least number of UTF-8 bytes to insert, delete or replace to turn `a` into `b`.
package func editDistance(_ a: String, _ b: String) -> Int {
    let x = Array(a.utf8)
    let y = Array(b.utf8)

    // `row[j]` is the distance between the bytes of `x` that were handled so far and the first `j` bytes of `y`.
    var row = Array(0...y.count)
    for i in x.indices {
        var diagonal = row[0]
        row[0] = i + 1
        for j in y.indices {
            let substituted = diagonal + (x[i] == y[j] ? 0 : 1)
            diagonal = row[j + 1]
            row[j + 1] = min(substituted, row[j] + 1, diagonal + 1)
        }
    }

    return row[y.count]
}
