import Logging

/// Log metadata has its own interpolation type, which would bypass `ErrorMessage`.
extension Logger.MetadataValue.StringInterpolation {
    package mutating func appendInterpolation(_ error: some Error) {
        appendLiteral(ErrorMessage(error).description)
    }

    package mutating func appendInterpolation(_ error: some Error & CustomStringConvertible) {
        appendLiteral(ErrorMessage(error).description)
    }
}
