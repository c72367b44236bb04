import Foundation

/// The scalar values of a JSON document by their paths, such as `.node.peers[0].zone`.
struct JSONLeaves: Equatable {
    private(set) var values: [String: String] = [:]

    init(_ json: Data) throws { self.init(object: try JSONSerialization.jsonObject(with: json)) }

    init(object: Any) { add(object, at: "") }

    /// The paths without array positions, such as `.node.peers[].zone`.
    var fields: Set<String> { Set(values.keys.map { $0.replacing(#/\[\d+\]/#, with: "[]") }) }

    /// The values that `other` lacks or has changed.
    func missing(in other: JSONLeaves) -> [String: String] {
        values.filter { other.values[$0.key] != $0.value }
    }

    private mutating func add(_ value: Any, at path: String) {
        switch value {
        case let object as [String: Any]: for (key, value) in object { add(value, at: "\(path).\(key)") }
        case let list as [Any]:
            for (index, value) in list.enumerated() { add(value, at: "\(path)[\(index)]") }
        default: values[path] = "\(value)"
        }
    }
}
