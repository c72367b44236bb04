import Support

/// The message type in the first byte of an exchange over TCP (Sources/Gossip/wire-formats.md).
package enum ExchangeKind: UInt8 {
    case membershipSync = 1
    case membershipSyncReply = 2
    case snapshot = 3
    case page = 4
    case datagrams = 5
}
