import Support

/// A file of the module proxy protocol, with its reference name, its upstream path and its response
/// properties.
package struct GoResource: Sendable, Hashable {
    package enum Kind: Sendable, Hashable {
        case list, latest, info, mod, zip

        /// The content type that the public proxy uses.
        package var contentType: String {
            switch self {
            case .zip: "application/zip"
            case .info, .latest: "application/json"
            case .mod, .list: "text/plain; charset=UTF-8"
            }
        }
    }

    package let kind: Kind
    package let module: ModulePath
    /// The version, if the file is immutable.
    package let version: ModuleVersion?
    /// `go/<module>@<version>.zip`, `go/<module>@<query>.info`, `go/<module>@list`, `go/<module>@latest`.
    package let name: ReferenceName
    private let request: GoRequest

    /// Nil for requests to checksum databases.
    package init?(_ request: GoRequest) throws(ReferenceNameError) {
        switch request {
        case .list(let module):
            (kind, self.module, version) = (.list, module, nil)
            name = try ReferenceName("\(Self.prefix(of: module))list")
        case .latest(let module):
            (kind, self.module, version) = (.latest, module, nil)
            name = try ReferenceName("\(Self.prefix(of: module))latest")
        case .info(let module, let query):
            (kind, self.module, version) = (.info, module, query.version)
            name = try ReferenceName("go/\(module.text)@\(query.text).info")
        case .mod(let module, let version):
            (kind, self.module, self.version) = (.mod, module, version)
            name = try ReferenceName("go/\(module.text)@\(version.text).mod")
        case .zip(let module, let version):
            (kind, self.module, self.version) = (.zip, module, version)
            name = try ReferenceName("go/\(module.text)@\(version.text).zip")
        case .sumDB: return nil
        }
        self.request = request
    }

    /// The path below an upstream's base, as the go command writes it.
    package var path: String { request.requestPath }

    /// Returns the common prefix of the reference names of a module's files.
    package static func prefix(of module: ModulePath) -> String { "go/\(module.text)@" }

    /// The version or query that precedes `.info`, `.mod` or `.zip`.
    package var query: String {
        let file = name.text.dropFirst(Self.prefix(of: module).count)
        return String(file[..<(file.lastIndex(of: ".") ?? file.endIndex)])
    }

    /// The module version under which this file's checksum is recorded.
    package var identity: ModuleIdentity? {
        switch kind {
        case .mod, .zip: version.map { ModuleIdentity(path: module, version: $0) }
        case .list, .latest, .info: nil
        }
    }

    /// Whether the file tells clients which versions exist.
    package var namesVersions: Bool { kind == .list || kind == .latest }

    /// Whether the file never expires, as opposed to being fresh for a limited time.
    package var isImmutable: Bool { version != nil }

    /// The maximum body size in bytes. For zips and go.mod files, it is the go command's own limit.
    package var limit: Int64 {
        switch kind {
        case .zip: ZipLimits.module.packedByteCount
        case .mod: ZipLimits.module.rootFileByteCount
        case .info, .latest: 1 << 20
        case .list: 16 << 20
        }
    }

    package var contentType: String { kind.contentType }
    package var cacheControl: String { Self.cacheControl(isImmutable: isImmutable) }

    /// Returns the same value as the public proxy: three hours for immutable files, and one minute for
    /// others.
    package static func cacheControl(isImmutable: Bool) -> String {
        isImmutable ? "public, max-age=10800" : "public, max-age=60"
    }
}
