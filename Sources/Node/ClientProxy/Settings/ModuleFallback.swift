import GoModule
import Support

/// Where go's requests for public modules go when the node fails. go has one list of proxies for all modules, so at a site
/// with private modules that list has no public proxy, and the local proxy redirects instead.
package struct ModuleFallback: Codable, Equatable, Sendable {
    static let publicDatabase = "sum.golang.org"
    /// Its checksum database has a host of its own.
    private static let standardProxy = "https://proxy.golang.org"

    private let privateModules: [String]
    /// The public proxy that go would use without edgenode, if any.
    private let proxy: String?
    /// The same for the users who have chosen another one, by user ID.
    private let userProxies: [String: String]

    /// - Parameters:
    ///   - proxy: a URL without a final slash, as are `userProxies`.
    package init(privateModules: [String], proxy: String?, userProxies: [UInt32: String]) {
        self.privateModules = privateModules
        self.proxy = proxy
        let others = userProxies.filter { $0.value != proxy }.map { ("\($0.key)", $0.value) }
        self.userProxies = Dictionary(uniqueKeysWithValues: others)
    }

    /// Returns a user's public proxy, or nil if that is the common one.
    package func ownProxy(of user: UInt32) -> String? { userProxies["\(user)"] }

    /// Returns the URL at which a user gets the same file without the node, or nil if no public server may see the request.
    func location(of request: GoRequest, for user: UInt32?) -> String? {
        guard let proxy = user.flatMap(ownProxy) ?? proxy else { return nil }
        if let module = request.module, isPrivate(module, mayBeProbe: request.mayBeProbe) { return nil }
        if case .sumDB(let name, let query) = request {
            guard name == Self.publicDatabase else { return nil }
            if proxy == Self.standardProxy, query != .supported {
                return "https://\(name)/\(query.requestPath)"
            }
        }
        return "\(proxy)/\(request.requestPath)"
    }

    /// A pattern that cannot be parsed makes every module private.
    private func isPrivate(_ module: ModulePath, mayBeProbe: Bool) -> Bool {
        // Hosts such as GitHub ignore case, so another spelling has the same name.
        let spellings = Set([module.text, module.text.lowercased()])
        return privateModules.contains { text in
            if text.hasPrefix("re:") {
                guard let pattern = try? PathPattern(text) else { return true }
                return spellings.flatMap(Self.prefixes).contains { pattern.matches($0) }
            }
            var segments = text.lowercased().split(separator: "/")
            // A parent path of a private module tells a part of its name.
            if mayBeProbe { segments = Array(segments.prefix(module.text.split(separator: "/").count)) }
            guard let pattern = try? PathPattern(segments.joined(separator: "/")) else { return true }
            return pattern.matches(module.text.lowercased())
                || (try? PathPattern(text))?.matches(module.text) != false
        }
    }

    /// Returns a path and its parent paths.
    private static func prefixes(of path: String) -> [String] {
        let segments = path.split(separator: "/")
        return segments.indices.map { segments[...$0].joined(separator: "/") }
    }
}

extension GoRequest {
    /// Whether go sends this request for every parent path of a package, to find the package's module.
    var mayBeProbe: Bool {
        switch self {
        case .list, .latest, .info: true
        case .mod, .zip, .sumDB: false
        }
    }
}
