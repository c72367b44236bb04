import HTTPFront
import StatusReport
import Support

extension QueryFields {
    /// Returns whether a flag is set. A flag without a value counts as set.
    func flag(_ name: String) throws(CommandFailure) -> Bool {
        switch values(name).last {
        case nil, "0", "false": return false
        case "", "1", "true": return true
        case let other?: throw CommandFailure(.usage, "\(name) must be true or false, not \"\(other)\"")
        }
    }

    /// Returns the `name` parameter, which must occur exactly once.
    func name() throws(CommandFailure) -> String {
        let names = values("name")
        guard let name = names.first, names.count == 1, !name.isEmpty else {
            throw CommandFailure(
                .usage, "specify exactly one name, such as ?name=docker.io/library/nginx:1.27")
        }
        return name
    }
}

extension ContentQuery {
    /// - Throws: `CommandFailure.usage` for an invalid value.
    init(_ fields: QueryFields) throws(CommandFailure) {
        self.init()
        func choice<Value: RawRepresentable & CaseIterable>(
            _ name: String
        ) throws(CommandFailure) -> Value? where Value.RawValue == String {
            guard let text = fields.values(name).last else { return nil }
            guard let value = Value(rawValue: text) else {
                let known = Value.allCases.map(\.rawValue).joined(separator: ", ")
                throw CommandFailure(.usage, "\(name) must be one of \(known), not \"\(text)\"")
            }
            return value
        }
        func number(_ name: String) throws(CommandFailure) -> Int? {
            guard let text = fields.values(name).last else { return nil }
            guard let value = Int(text), value >= 0 else {
                throw CommandFailure(.usage, "\(name) must be a non-negative integer, not \"\(text)\"")
            }
            return value
        }
        names = fields.values("name")
        kind = try choice("kind")
        order = try choice("order") ?? .name
        limit = try number("limit")
        unusedFor = try number("unused_seconds")
        onlyPinned = try fields.flag("pinned")
        includesParts = try fields.flag("all")
    }

    /// The equivalent URL query fields.
    var fields: [(String, String?)] {
        var fields: [(String, String?)] = names.map { ("name", $0) }
        if let kind { fields.append(("kind", kind.rawValue)) }
        if order != .name { fields.append(("order", order.rawValue)) }
        if let limit { fields.append(("limit", "\(limit)")) }
        if let unusedFor { fields.append(("unused_seconds", "\(unusedFor)")) }
        if onlyPinned { fields.append(("pinned", "true")) }
        if includesParts { fields.append(("all", "true")) }
        return fields
    }
}
