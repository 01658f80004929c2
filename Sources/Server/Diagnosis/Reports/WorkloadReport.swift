/// A harmful workload that has lasted for an hour. `WorkloadMeter` finds it.
package struct WorkloadReport: Report, Equatable {
    /// The estimated writes to each member's disk, or the growth of the store's data.
    package var bytesPerDay = 0
    /// The prefix of the resource that causes most of it, in the form of `KeyText`; empty if it is unknown or hidden.
    package var resource = ""
    /// The number of objects of that resource.
    package var objects = 0
    /// The key of the resource's busiest object; empty if it is unknown or hidden.
    package var key = ""
    /// True if that object was created recently, and is one example of many.
    package var isNew = false
    /// The field manager that wrote the object last. The doctor reads it, because a member does not decode values.
    package var manager = ""

    package init() {}

    package mutating func list(_ field: inout ReportFields) {
        field("bytesPerDay", &bytesPerDay)
        field("resource", &resource)
        field("objects", &objects)
        field("key", &key)
        field("isNew", &isNew)
    }

    /// The report for a viewer who may not read all keys.
    var withoutNames: WorkloadReport {
        var report = WorkloadReport()
        report.bytesPerDay = bytesPerDay
        return report
    }
}
