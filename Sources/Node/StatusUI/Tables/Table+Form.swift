extension Table {
    /// Where a table is shown, and how numbers are written there.
    package struct Form: Sendable {
        package enum Kind: Sendable { case text, page }

        package let kind: Kind
        /// Formats a number of bytes.
        package let size: @Sendable (Int64) -> String
        /// Formats a number of seconds.
        package let duration: @Sendable (Int) -> String
        /// Formats seconds since 1970.
        package let time: @Sendable (Int64) -> String

        package init(
            _ kind: Kind, size: @escaping @Sendable (Int64) -> String,
            duration: @escaping @Sendable (Int) -> String, time: @escaping @Sendable (Int64) -> String
        ) {
            self.kind = kind
            self.size = size
            self.duration = duration
            self.time = time
        }
    }
}

extension Table.Cell {
    package init(count: Int) { self.init("\(count)", number: Int64(count)) }

    package init(bytes: Int64?, in form: Table.Form) {
        self.init(bytes.map(form.size) ?? "unknown", number: bytes ?? -1)
    }

    package init(bytes used: Int64?, of limit: Int64?, in form: Table.Form) {
        let ofLimit = limit.map { " of \(form.size($0))" } ?? ""
        self.init((used.map(form.size) ?? "unknown") + ofLimit, number: used ?? -1)
    }

    package init(age seconds: Int?, in form: Table.Form) {
        self.init(
            seconds.map { "\(form.duration($0)) ago" } ?? "never", number: seconds.map(Int64.init) ?? .max)
    }
}
