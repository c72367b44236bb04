package import ChunkStore
package import Support

internal import struct FoundationEssentials.Date

/// A node's answer for a name, as the call `PeerService.statements` carries it (Sources/Gossip/wire-formats.md).
/// It needs no signature, because the session authenticates the node and nobody passes it on unchanged.
package struct NameStatement: Hashable, Sendable {
    /// The content or, for "not found", the stored error response.
    package var reference: Reference
    package var observation: NameObservation
    /// Whether the node has the answer from its peers rather than from its upstream.
    package var isSecondHand: Bool

    package var isNotFound: Bool { observation.answer == .notFound }

    package init(_ reference: Reference, _ observation: NameObservation, isSecondHand: Bool) {
        (self.reference, self.observation, self.isSecondHand) = (reference, observation, isSecondHand)
    }

    /// Creates a first-hand statement of which only the date is known.
    package init(datedOnly reference: Reference, isNotFound: Bool = false) {
        let answer = isNotFound ? .notFound : AnswerID(reference.digest)
        self.init(
            reference, NameObservation(answer, datedOnly: reference.checked.milliseconds), isSecondHand: false
        )
    }

    /// Decodes a statement about `name`.
    package init(parsing bytes: [UInt8], about name: ReferenceName) throws(WireError) {
        var reader = WireReader(bytes)
        let flags = try reader.read(UInt8.self)
        let digest = try Digest(from: &reader)
        let size = Int64(try reader.readNumber(limit: UInt64(PeerExchange.sizeLimit)))
        let type = try reader.readText(limit: 1024)
        let origin = Origin(try reader.readText(limit: 1024))
        observation = try NameObservation(from: &reader)
        guard [.notFound, AnswerID(digest)].contains(observation.answer) else {
            throw .malformed("the statement's observation is of another digest")
        }
        let checked = Date(milliseconds: observation.checked)
        reference = Reference(
            name: name, digest: digest, size: size, learned: checked, checked: checked, origin: origin,
            contentType: type.isEmpty ? nil : type, access: flags & 1 != 0 ? .public : .private)
        isSecondHand = flags & 2 != 0
    }

    package var encoded: [UInt8] {
        var writer = WireWriter(capacity: 200)
        writer.write(UInt8(reference.access == .public ? 1 : 0) | (isSecondHand ? 2 : 0))
        reference.digest.write(to: &writer)
        writer.writeNumber(UInt64(reference.size))
        for text in [reference.contentType ?? "", reference.origin.text] {
            writer.writeText(String(String.UnicodeScalarView(text.unicodeScalars.prefix(200))))
        }
        observation.write(to: &writer)
        return writer.bytes
    }
}

/// A request of the call `PeerService.statements`.
package enum StatementRequest: Hashable, Sendable {
    /// Asks for the node's statement about a name.
    case ask(ReferenceName)
    /// Reports that the sender's upstream has just given this answer.
    case notice(ReferenceName, AnswerID)
    /// Reports that the registry or module proxy with this name has stopped responding to the sender.
    case silence(upstream: String)

    /// Returns nil for a request of a later release.
    package init?(parsing bytes: [UInt8]) throws(WireError) {
        var reader = WireReader(bytes)
        switch try reader.read(UInt8.self) {
        case 1: self = .ask(try ReferenceName(from: &reader))
        case 2: self = .notice(try ReferenceName(from: &reader), AnswerID(rawValue: try reader.read()))
        case 3: self = .silence(upstream: try reader.readText(limit: 1024))
        default: return nil
        }
    }

    package var encoded: [UInt8] {
        var writer = WireWriter(capacity: 100)
        switch self {
        case .ask(let name):
            writer.write(UInt8(1))
            writer.writeText(name.text)
        case .notice(let name, let answer):
            writer.write(UInt8(2))
            writer.writeText(name.text)
            writer.write(answer.rawValue)
        case .silence(let upstream):
            writer.write(UInt8(3))
            writer.writeText(upstream)
        }
        return writer.bytes
    }
}
