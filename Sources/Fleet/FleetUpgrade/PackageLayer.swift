import Support

/// A Debian package of edgenode, converted to an image layer from which deltas can be computed.
package struct PackageLayer: Sendable {
    /// Prints a line with the facts, and then the layer. A delta cannot look into the xz stream of a package, so the
    /// package is rebuilt without compression. The same package always yields the same layer.
    private static let script = """
        umask 022
        work=$(mktemp -d)
        trap 'rm -rf "$work"' EXIT
        facts=$(dpkg-deb --show --showformat '${Package} ${Version} ${Architecture} ${Edgenode-Store-Format}' "$1")
        dpkg-deb --raw-extract "$1" "$work/tree"
        cd "$work"
        export SOURCE_DATE_EPOCH="$(find tree -path tree/DEBIAN -prune -o ! -type d -printf '%Ts\\n' | sort -n | tail -n 1)"
        dpkg-deb --root-owner-group -Znone --build tree edgenode.deb >/dev/null
        tar --create --file layer --format ustar --owner 0 --group 0 --numeric-owner --mtime @0 edgenode.deb
        echo "sha256:$(sha256sum <layer | cut -c 1-64) $facts"
        gzip --no-name <layer
        """

    package let version: String
    package let architecture: String
    /// The newest version of the store that the package's program reads and writes.
    package let storeFormat: Int
    /// The digest of the layer before compression.
    package let archive: Digest
    package let bytes: [UInt8]

    /// Blocks.
    package init(converting path: String) throws(CommandFailure) {
        let invocation = ChildProcess.Invocation(
            program: "/bin/sh", arguments: ["-ec", Self.script, "edgenode", path], time: .seconds(1800))
        let result: (output: [UInt8], ending: ChildProcess.Ending)
        do { result = try ChildProcess.run(invocation, limit: 1 << 30) } catch {
            throw CommandFailure(.unavailable, "cannot convert \(path): \(error.reason)")
        }
        guard result.ending.status == 0 else {
            let reason = String(decoding: result.ending.errors, as: UTF8.self).trimmed(of: \.isWhitespace)
            throw CommandFailure(.badData, "cannot convert \(path): \(reason)")
        }
        let line = result.output.prefix { $0 != UInt8(ascii: "\n") }
        let facts = String(decoding: line, as: UTF8.self).split(separator: " ").map(String.init)
        guard facts.count == 5, let archive = try? Digest(parsing: facts[0]), facts[1] == "edgenode",
            let storeFormat = Int(facts[4])
        else {
            throw CommandFailure(
                .badData,
                "\(path) is not a package of edgenode that supports upgrades by rollout; install it with apt")
        }
        version = facts[2]
        architecture = facts[3]
        self.storeFormat = storeFormat
        self.archive = archive
        bytes = Array(result.output.dropFirst(line.count + 1))
    }
}
