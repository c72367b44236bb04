import CLibYAML

/// Builds nodes from the events of libyaml, as leniently as kubectl and compose do.
struct YAMLParser {
    enum Failure: Error {
        case syntax(String, line: Int)
        case tooLarge(line: Int)
    }

    /// Begins the key of an entry that a later one replaces. A number, a dash and the key follow.
    static let duplicatePrefix = "duplicate#"

    private var budget = YAMLBudget()
    private var anchors: [String: YAMLNode] = [:]
    private var duplicates = 0
    private var document = YAMLDocument(lineOffset: 0)

    /// Returns the first document that is a valid mapping.
    static func firstMapping(in text: String) -> YAMLNode? {
        var parser = YAMLParser()
        for document in YAMLDocument.all(in: text) {
            if let root = try? parser.roots(of: document).first, root.mapping != nil { return root }
        }
        return nil
    }

    /// All documents that one parser reads share a budget.
    mutating func roots(of document: YAMLDocument) throws(Failure) -> [YAMLNode] {
        (self.document, anchors) = (document, [:])
        budget.startDocument()
        // The parser keeps pointers to itself and to its input.
        let parser = UnsafeMutablePointer<yaml_parser_t>.allocate(capacity: 1)
        let text = document.text.utf8
        let input = UnsafeMutableBufferPointer<UInt8>.allocate(capacity: text.count)
        yaml_parser_initialize(parser)
        defer {
            yaml_parser_delete(parser)
            parser.deallocate()
            input.deallocate()
        }
        yaml_parser_set_encoding(parser, YAML_UTF8_ENCODING)
        yaml_parser_set_input_string(parser, input.baseAddress, input.initialize(fromContentsOf: text))
        return try nodes(from: parser)
    }

    /// Reads to the end of the current collection, or of the input. The budget limits the recursion.
    private mutating func nodes(from parser: UnsafeMutablePointer<yaml_parser_t>) throws(Failure)
        -> [YAMLNode]
    {
        var found: [YAMLNode] = []
        while true {
            var event = yaml_event_t()
            guard yaml_parser_parse(parser, &event) == 1 else { throw failure(of: parser.pointee) }
            defer { yaml_event_delete(&event) }
            let line = document.lineOffset + event.start_mark.line + 1
            guard budget.admits(event) else { throw .tooLarge(line: line) }
            var node: YAMLNode
            switch event.type {
            case YAML_SCALAR_EVENT:
                let bytes = UnsafeBufferPointer(
                    start: event.data.scalar.value, count: event.data.scalar.length)
                let style = event.data.scalar.style
                node = YAMLNode(
                    value: .scalar(String(decoding: bytes, as: UTF8.self)), line: line,
                    isPlain: style == YAML_PLAIN_SCALAR_STYLE,
                    isBlock: style == YAML_LITERAL_SCALAR_STYLE || style == YAML_FOLDED_SCALAR_STYLE)
            case YAML_SEQUENCE_START_EVENT:
                node = YAMLNode(value: .sequence(try nodes(from: parser)), line: line)
            case YAML_MAPPING_START_EVENT:
                node = YAMLNode(value: .mapping(entries(pairing: try nodes(from: parser))), line: line)
            case YAML_ALIAS_EVENT:
                guard let target = anchors[event.anchor ?? ""] else {
                    throw .syntax("found undefined alias", line: line)
                }
                node = target
            case YAML_SEQUENCE_END_EVENT, YAML_MAPPING_END_EVENT, YAML_STREAM_END_EVENT: return found
            default: continue
            }
            node.tag = event.tag ?? node.tag
            if let anchor = event.anchor { anchors[anchor] = node }
            found.append(node)
        }
    }

    /// Charts often render duplicate keys. The earlier ones get a prefix, so that a lookup finds the last one.
    private mutating func entries(pairing nodes: [YAMLNode]) -> [YAMLNode.Entry] {
        var entries: [YAMLNode.Entry] = []
        var positions: [String: Int] = [:]
        for index in stride(from: 1, to: nodes.count, by: 2) {
            let key = nodes[index - 1].scalar
            if let key, let earlier = positions.updateValue(entries.count, forKey: key) {
                duplicates += 1
                entries[earlier].key = "\(Self.duplicatePrefix)\(duplicates)-\(key)"
            }
            entries.append((key ?? "", nodes[index]))
        }
        return entries
    }

    private func failure(of parser: yaml_parser_t) -> Failure {
        // For an invalid character, libyaml reports only the offset.
        let line =
            parser.error == YAML_READER_ERROR
            ? document.text.utf8.prefix(parser.problem_offset).count { $0 == UInt8(ascii: "\n") }
            : parser.problem_mark.line
        return .syntax(
            parser.problem.map { String(cString: $0) } ?? "out of memory",
            line: document.lineOffset + line + 1)
    }
}

extension yaml_event_t {
    fileprivate var tag: String? {
        let tag: UnsafeMutablePointer<UInt8>? =
            switch type {
            case YAML_SCALAR_EVENT: data.scalar.tag
            case YAML_SEQUENCE_START_EVENT: data.sequence_start.tag
            case YAML_MAPPING_START_EVENT: data.mapping_start.tag
            default: nil
            }
        return tag.map { String(cString: $0) }
    }

    /// The anchor that the event defines, or that an alias refers to.
    var anchor: String? {
        let name: UnsafeMutablePointer<UInt8>? =
            switch type {
            case YAML_SCALAR_EVENT: data.scalar.anchor
            case YAML_SEQUENCE_START_EVENT: data.sequence_start.anchor
            case YAML_MAPPING_START_EVENT: data.mapping_start.anchor
            case YAML_ALIAS_EVENT: data.alias.anchor
            default: nil
            }
        return name.map { String(cString: $0) }
    }
}
