/// The reason why a value is invalid. The reader adds the key and the location.
package struct InvalidSetting: Error {
    package var message: String

    package init(_ message: String) { self.message = message }
}

/// The type of a setting: how to parse it from the document and from an environment variable.
package struct SettingKind<Value> {
    /// Parses a TOML value.
    var read: (TOMLNode.Value) throws(InvalidSetting) -> Value
    /// Converts the text of an environment variable to a TOML value.
    package var node: (String) -> TOMLNode.Value = { .string($0) }

    /// Adds a conversion or validation step.
    package func map<Other>(_ step: @escaping (Value) throws(InvalidSetting) -> Other) -> SettingKind<Other> {
        SettingKind<Other>(
            read: { [read] (value: TOMLNode.Value) throws(InvalidSetting) -> Other in
                try step(try read(value))
            },
            node: node)
    }

    /// A list of strings of this kind. A single string is a list of one.
    /// - Parameter refusal: The error message for an empty list; nil allows an empty list.
    package func list(orNone refusal: String? = nil) -> SettingKind<[Value]> {
        SettingKind<[String]>.strings.map {
            [read] (texts: [String]) throws(InvalidSetting) -> [Value] in
            if let refusal, texts.isEmpty { throw InvalidSetting(refusal) }
            var values: [Value] = []
            for text in texts { values.append(try read(.string(text))) }
            return values
        }
    }
}

extension SettingKind where Value == String {
    package static var string: SettingKind {
        SettingKind { (value: TOMLNode.Value) throws(InvalidSetting) -> String in
            guard case .string(let text) = value else {
                throw InvalidSetting("must be a string in quotes, not \(value.kind)")
            }
            return text
        }
    }
}

extension SettingKind where Value == String? {
    /// A string; the empty string is nil.
    static var optionalString: SettingKind {
        SettingKind<String>.string.map { (text: String) -> String? in text.nilIfEmpty }
    }

    /// An absolute path; the empty string is nil.
    static var path: SettingKind {
        SettingKind<String>.string.map { (text: String) throws(InvalidSetting) -> String? in
            if text.isEmpty { return nil }
            guard text.hasPrefix("/") else {
                throw InvalidSetting("\"\(text)\" must be an absolute path that starts with \"/\"")
            }
            return text
        }
    }
}

extension SettingKind where Value == [String] {
    /// A list of absolute paths.
    static var paths: SettingKind {
        strings.map { (texts: [String]) throws(InvalidSetting) -> [String] in
            for text in texts where !text.hasPrefix("/") {
                throw InvalidSetting("\"\(text)\" must be an absolute path that starts with \"/\"")
            }
            return texts
        }
    }

    /// A list of strings. A single string is a list of one. In an environment variable, commas separate the
    /// elements.
    package static var strings: SettingKind {
        SettingKind(
            read: { (value: TOMLNode.Value) throws(InvalidSetting) -> [String] in
                if case .string(let text) = value { return [text] }
                guard case .list(let nodes) = value else {
                    throw InvalidSetting(
                        "must be a list of strings, such as [\"a\", \"b\"], not \(value.kind)")
                }
                var texts: [String] = []
                for node in nodes {
                    guard case .string(let text) = node.value else {
                        throw InvalidSetting("must contain only strings, not \(node.value.kind)")
                    }
                    texts.append(text)
                }
                return texts
            },
            node: { text in
                .list(
                    text.split(separator: ",").map { part in
                        TOMLNode(value: .string(part.trimmingSpaces()), line: nil)
                    })
            })
    }
}

extension SettingKind where Value == Bool {
    package static var flag: SettingKind {
        SettingKind(
            read: { (value: TOMLNode.Value) throws(InvalidSetting) -> Bool in
                guard case .flag(let flag) = value else { throw InvalidSetting("must be true or false") }
                return flag
            },
            node: { $0 == "true" ? .flag(true) : $0 == "false" ? .flag(false) : .string($0) })
    }
}

extension SettingKind where Value == Int {
    package static func integer(_ range: ClosedRange<Int>) -> SettingKind {
        SettingKind(
            read: { (value: TOMLNode.Value) throws(InvalidSetting) -> Int in
                guard case .integer(let number) = value else {
                    throw InvalidSetting("must be an integer, not \(value.kind)")
                }
                guard range.contains(number) else {
                    throw InvalidSetting(
                        "\(number) is out of range; use \(range.lowerBound) to \(range.upperBound)")
                }
                return number
            },
            node: { text in Int(text).map { .integer($0) } ?? .string(text) })
    }
}

extension SettingKind where Value == Double {
    /// A fraction above 0 and at most 1.
    static var fraction: SettingKind {
        SettingKind(
            read: { (value: TOMLNode.Value) throws(InvalidSetting) -> Double in
                let number: Double
                switch value {
                case .number(let found): number = found
                case .integer(let found): number = Double(found)
                default: throw InvalidSetting("must be a number such as 0.9, not \(value.kind)")
                }
                guard number > 0, number <= 1 else {
                    throw InvalidSetting("\(number) is out of range; use a fraction above 0 and at most 1")
                }
                return number
            },
            node: { text in Double(text).map { .number($0) } ?? .string(text) })
    }
}

extension SettingKind where Value == Int64 {
    /// A size in bytes. An integer is a number of bytes.
    static func size(_ range: ClosedRange<Int64> = 0...Int64.max) -> SettingKind {
        SettingKind { (value: TOMLNode.Value) throws(InvalidSetting) -> Int64 in
            let bytes: Int64
            switch value {
            case .integer(let number): bytes = Int64(number)
            case .string(let text):
                bytes = try parsed { () throws(QuantityError) in try ByteSize.parse(text) }
            default: throw InvalidSetting("must be a size such as \"50 GiB\", not \(value.kind)")
            }
            guard range.contains(bytes) else {
                let upper = range.upperBound == .max ? "" : " and at most \(ByteSize.text(range.upperBound))"
                throw InvalidSetting(
                    "\(ByteSize.text(bytes)) is out of range; use at least \(ByteSize.text(range.lowerBound))\(upper)"
                )
            }
            return bytes
        }
    }
}

extension SettingKind where Value == Duration {
    /// A duration from zero to ten years.
    package static var anyDuration: SettingKind { duration(.zero...Duration.decade) }

    package static func duration(_ range: ClosedRange<Duration>) -> SettingKind {
        SettingKind { (value: TOMLNode.Value) throws(InvalidSetting) -> Duration in
            let span: Duration
            switch value {
            case .integer(let number):
                guard number == 0 else {
                    throw InvalidSetting(
                        "\(number) has no unit; use \"\(number)s\" in quotes if you mean seconds")
                }
                span = .zero
            case .string(let text):
                span = try parsed { () throws(QuantityError) in try DurationText.parse(text) }
            default: throw InvalidSetting("must be a duration such as \"60s\", not \(value.kind)")
            }
            guard range.contains(span) else {
                throw InvalidSetting(
                    "\(DurationText.text(span)) is out of range; use \(DurationText.text(range.lowerBound)) to \(DurationText.text(range.upperBound))"
                )
            }
            return span
        }
    }
}

extension SettingKind where Value: RawRepresentable & CaseIterable, Value.RawValue == String {
    /// One of the cases of an enumeration.
    package static var choice: SettingKind {
        SettingKind<String>.string.map { (text: String) throws(InvalidSetting) -> Value in
            guard let value = Value(rawValue: text) else {
                let words = Value.allCases.map { "\"\($0.rawValue)\"" }
                throw InvalidSetting("\"\(text)\" is not one of \(words.joined(separator: ", "))")
            }
            return value
        }
    }
}

extension SettingKind {
    /// One of the cases of an enumeration, for a key without a default.
    static func optionalChoice<Choice: RawRepresentable & CaseIterable>() -> SettingKind
    where Choice.RawValue == String, Value == Choice? {
        SettingKind<Choice>.choice.map { (choice: Choice) -> Choice? in choice }
    }
}

extension Duration {
    /// The upper bound of durations that have no natural limit.
    static let decade = Duration.seconds(3650 * 86_400)
}

extension String {
    package var nilIfEmpty: String? { isEmpty ? nil : self }
}

extension StringProtocol {
    func trimmingSpaces() -> String {
        var text = self[...]
        while let first = text.first, first == " " || first == "\t" { text = text.dropFirst() }
        while let last = text.last, last == " " || last == "\t" { text = text.dropLast() }
        return String(text)
    }
}
