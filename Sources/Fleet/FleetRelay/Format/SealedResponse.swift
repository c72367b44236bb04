import Gossip
import PeerExchange
import Support

/// The response to a `SealedRequest`: a random salt, and then encrypted frames. The first frame has the status, and an
/// empty one is the last. Each part of the body is sealed as it is written, so that a long poll can send heartbeats.
package enum SealedResponse {
    private static let saltLength = 16
    private static let frameLimit = 16 << 10

    /// The salt keeps a repeated request from getting two responses under one key.
    private static func cipher(secret: [UInt8], salt: [UInt8]) -> SealingKey {
        SealingKey(Blake2b.hash(Array("edgenode-relay-response-v1\n".utf8) + salt, key: secret, count: 32))
    }

    package struct Writer: Sendable {
        private let salt: [UInt8]
        private var cipher: SealingKey

        package init(secret: [UInt8]) {
            salt = Blake2b.random(saltLength)
            cipher = SealedResponse.cipher(secret: secret, salt: salt)
        }

        package mutating func head(status: Int) -> [UInt8] {
            salt + frame([UInt8(truncatingIfNeeded: status >> 8), UInt8(truncatingIfNeeded: status)])
        }

        package mutating func part(_ bytes: [UInt8]) -> [UInt8] {
            var frames: [UInt8] = []
            for start in stride(from: 0, to: bytes.count, by: frameLimit) {
                frames += frame(Array(bytes[start...].prefix(frameLimit)))
            }
            return frames
        }

        package mutating func end() -> [UInt8] { frame([]) }

        private mutating func frame(_ plaintext: [UInt8]) -> [UInt8] {
            let length = plaintext.count
            return [UInt8(length >> 8), UInt8(length & 0xff)] + cipher.seal(plaintext)
        }
    }

    package struct Reader: Sendable {
        package enum Frame: Sendable, Equatable {
            case status(Int)
            case part([UInt8])
            case end
        }

        private let secret: [UInt8]
        private var cipher: SealingKey?
        private var pending: ArraySlice<UInt8> = []

        package init(secret: [UInt8]) { self.secret = secret }

        package mutating func append(_ bytes: some Sequence<UInt8>) {
            pending = (Array(pending) + bytes)[...]
        }

        /// Returns nil until a whole frame has arrived.
        /// - Throws: if the head office has not written these bytes in this order for this request.
        package mutating func next() throws(WireError) -> Frame? {
            if cipher == nil, pending.count >= saltLength {
                cipher = SealedResponse.cipher(secret: secret, salt: Array(pending.prefix(saltLength)))
                pending.removeFirst(saltLength)
            }
            guard let position = cipher?.counter, pending.count >= 2 else { return nil }
            let length = Self.number(in: pending.prefix(2))
            guard length <= frameLimit else { throw .malformed("a frame is too long") }
            let sealed = pending.dropFirst(2).prefix(length + SealingKey.overhead)
            guard sealed.count == length + SealingKey.overhead else { return nil }
            pending.removeFirst(2 + sealed.count)
            guard let plaintext = cipher?.open(Array(sealed)) else {
                throw .malformed("a frame is not authentic")
            }
            if position == 0 { return .status(Self.number(in: plaintext.prefix(2))) }
            return plaintext.isEmpty ? .end : .part(plaintext)
        }

        private static func number(in bytes: ArraySlice<UInt8>) -> Int {
            bytes.reduce(0) { $0 << 8 | Int($1) }
        }
    }
}
