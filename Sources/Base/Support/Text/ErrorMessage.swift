import FoundationEssentials
import Glibc

/// An error type of a library whose own description is meant for debugging.
///
/// Conformances are found at run time, so one conformance in any linked target serves all targets.
package protocol LibraryError: Error {
    /// A phrase without type or case names that can follow a colon in a message.
    var readableMessage: String { get }
}

/// The text that users read for an error. String interpolation of any error produces this text.
package struct ErrorMessage: Error, CustomStringConvertible {
    package let description: String

    package init(_ error: any Error) {
        if let error = error as? any LibraryError {
            description = error.readableMessage
        } else if let error = error as? CocoaError {
            // Also matches an `NSError` of that domain, which a cast to the protocol does not.
            description = error.readableMessage
        } else if let error = error as? any CustomStringConvertible {
            description = error.description
        } else {
            description = Self.reflecting(error)
        }
    }

    /// The system's text for an `errno` value.
    package static func system(_ code: Int32) -> String { String(cString: strerror(code)) }

    /// Describes an error by its case name and by the strings and errors that it carries.
    package static func reflecting(_ error: any Error) -> String {
        let mirror = Mirror(reflecting: error)
        guard mirror.displayStyle == .enum else {
            let details = mirror.children.compactMap { detail($0.value) }
            return details.isEmpty ? words("\(mirror.subjectType)") : details.joined(separator: ": ")
        }
        guard let payload = mirror.children.first, let name = payload.label else {
            return words(String(describing: error))
        }
        let fields = Mirror(reflecting: payload.value)
        let values = fields.displayStyle == .tuple ? fields.children.map(\.value) : [payload.value]
        return ([words(name)] + values.compactMap(detail)).joined(separator: ": ")
    }

    private static func detail(_ value: Any) -> String? {
        (value as? any Error).map { ErrorMessage($0).description } ?? value as? String
    }

    /// Splits an identifier into words: `invalidEOFState` becomes "invalid EOF state".
    private static func words(_ identifier: String) -> String {
        let letters = Array(identifier)
        var text = ""
        for (index, letter) in letters.enumerated() {
            let followsLowercase = index > 0 && letters[index - 1].isLowercase
            let precedesLowercase = index + 1 < letters.count && letters[index + 1].isLowercase
            if letter.isUppercase, index > 0, followsLowercase || precedesLowercase { text += " " }
            text += precedesLowercase ? letter.lowercased() : String(letter)
        }
        return text
    }
}

extension Error {
    /// The error to hand to code that prints with `String(describing:)`. Only library errors are replaced.
    package var printable: any Error {
        self is any LibraryError || self is CocoaError ? ErrorMessage(self) : self
    }
}

extension DefaultStringInterpolation {
    package mutating func appendInterpolation(_ error: some Error) {
        appendLiteral(ErrorMessage(error).description)
    }

    /// Resolves the ambiguity between the overload above and the standard one for `CustomStringConvertible`.
    package mutating func appendInterpolation(_ error: some Error & CustomStringConvertible) {
        appendLiteral(ErrorMessage(error).description)
    }
}

extension CancellationError: LibraryError {
    package var readableMessage: String { "the operation was canceled" }
}

extension DecodingError: LibraryError {
    package var readableMessage: String {
        switch self {
        case .keyNotFound(let key, let context): "\(Self.field(context.codingPath + [key])) is missing"
        case .valueNotFound(_, let context): "\(Self.field(context.codingPath)) must not be null"
        case .typeMismatch(_, let context): "\(Self.field(context.codingPath)) has the wrong type"
        case .dataCorrupted(let context) where context.codingPath.isEmpty: "invalid JSON"
        case .dataCorrupted(let context): "\(Self.field(context.codingPath)) has an invalid value"
        @unknown default: "invalid JSON"
        }
    }

    private static func field(_ path: [any CodingKey]) -> String {
        guard !path.isEmpty else { return "the top-level JSON value" }
        let names = path.map { $0.intValue.map(String.init) ?? $0.stringValue }
        return "field \"\(names.joined(separator: "."))\""
    }
}

extension POSIXError: LibraryError {
    package var readableMessage: String { ErrorMessage.system(code.rawValue) }
}

extension CocoaError: LibraryError {
    package var readableMessage: String {
        let reason: String =
            switch code {
            case .fileNoSuchFile, .fileReadNoSuchFile: ErrorMessage.system(ENOENT)
            case .fileReadNoPermission, .fileWriteNoPermission: ErrorMessage.system(EACCES)
            case .fileWriteFileExists: ErrorMessage.system(EEXIST)
            case .fileWriteOutOfSpace: ErrorMessage.system(ENOSPC)
            case .fileWriteVolumeReadOnly: ErrorMessage.system(EROFS)
            case .fileReadCorruptFile, .fileReadInapplicableStringEncoding, .propertyListReadCorrupt:
                "invalid data format"
            default: (underlying as? POSIXError)?.readableMessage ?? "system error \(code.rawValue)"
            }
        return (filePath ?? url?.path).map { "\($0): \(reason)" } ?? reason
    }
}
