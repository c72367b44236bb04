/// A part of an XML response of S3 or STS. These have no comments, no CDATA, and no element inside one of the same name.
package struct XMLFragment: Sendable {
    private static let entities = [
        "lt": "<", "gt": ">", "amp": "&", "quot": "\"", "apos": "'", "#34": "\"", "#39": "'", "#43": "+",
        "#xA": "\n",
    ]

    private let bytes: ArraySlice<UInt8>

    package init(_ bytes: [UInt8]) { self.bytes = bytes[...] }
    private init(slice: ArraySlice<UInt8>) { bytes = slice }

    /// Returns the contents of the elements with this name, at any depth.
    package func elements(_ name: String) -> [XMLFragment] {
        let (opening, closing) = (Array(name.utf8), Array("/\(name)".utf8))
        var (found, start, position) = ([XMLFragment](), Int?.none, bytes.startIndex)
        while let open = bytes[position...].firstIndex(of: UInt8(ascii: "<")),
            let close = bytes[open...].firstIndex(of: UInt8(ascii: ">"))
        {
            let tag = bytes[open + 1..<close].prefix { $0 > 0x20 }
            if tag.elementsEqual(opening) {
                start = close + 1
            } else if tag.elementsEqual(closing), let first = start.take() {
                found.append(XMLFragment(slice: bytes[first..<open]))
            }
            position = close + 1
        }
        return found
    }

    /// Returns the text of the first element with this name.
    package subscript(name: String) -> String? {
        elements(name).first.map { element in
            let parts = element.bytes.split(separator: UInt8(ascii: "&"), omittingEmptySubsequences: false)
            return parts.dropFirst().reduce(into: String(decoding: parts[0], as: UTF8.self)) { text, part in
                let entity = part.prefix { $0 != UInt8(ascii: ";") }
                let character = Self.entities[String(decoding: entity, as: UTF8.self)]
                text += character ?? "&"
                text += String(
                    decoding: part.dropFirst(character == nil ? 0 : entity.count + 1), as: UTF8.self)
            }
        }
    }
}
