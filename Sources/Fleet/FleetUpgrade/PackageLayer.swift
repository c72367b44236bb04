import Support

/// A Debian package of edgenode, converted to an image layer from which deltas can be computed.
struct PackageLayer: Sendable {
    /// Prints a line with the facts, and then the layer. A delta cannot look into the xz stream of a package, so the
    /// package is rebuilt without compression. The same package always yields the same layer.
    ///
    /// The minimum version becomes a field of the package, so the signature of the layer covers it.
    private static let script = """
        umask 022
        work=$(mktemp -d)
        trap 'rm -rf "$work"' EXIT
        facts=$(dpkg-deb --show --showformat '${Package} ${Version} ${Architecture} ${Edgenode-Store-Format}' "$1")
        dpkg-deb --raw-extract "$1" "$work/tree"
        minimum=${2:-$(dpkg-deb --field "$1" Edgenode-Minimum-Version)}
        if [ -n "$minimum" ]; then
            version=$(dpkg-deb --field "$1" Version)
            dpkg --validate-version -- "$minimum" 2>/dev/null && dpkg --compare-versions "$minimum" le "$version" ||
                { echo "the minimum version must be $version or an earlier one, not $minimum" >&2; exit 1; }
            sed -i -e '/^Edgenode-Minimum-Version:/Id' -e "/^Package:/a Edgenode-Minimum-Version: $minimum" \\
                "$work/tree/DEBIAN/control"
        fi
        cd "$work"
        export SOURCE_DATE_EPOCH="$(find tree -path tree/DEBIAN -prune -o ! -type d -printf '%Ts\\n' | sort -n | tail -n 1)"
        dpkg-deb --root-owner-group -Znone --build tree edgenode.deb >/dev/null
        tar --create --file layer --format ustar --owner 0 --group 0 --numeric-owner --mtime @0 edgenode.deb
        echo "sha256:$(sha256sum <layer | cut -c 1-64) ${minimum:--} $facts"
        gzip --no-name <layer
        """

    let version: String
    let architecture: String
    /// The oldest version that a node may install after this one.
    let minimumVersion: String?
    /// The newest version of the store that the package's program reads and writes.
    let storeFormat: Int
    /// The digest of the layer before compression.
    let archive: Digest
    let bytes: [UInt8]

    /// Blocks.
    /// - Parameter minimumVersion: nil keeps the package's own, if it has one.
    init(converting path: String, minimumVersion: String?) throws(CommandFailure) {
        guard minimumVersion.map(SignedPackage.isField) ?? true else {
            throw CommandFailure(.usage, "--minimum-version needs a version, such as 0.6.0")
        }
        let invocation = ChildProcess.Invocation(
            program: "/bin/sh", arguments: ["-ec", Self.script, "edgenode", path, minimumVersion ?? ""],
            time: .seconds(1800))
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
        guard facts.count == 6, let archive = try? Digest(parsing: facts[0]), facts[2] == "edgenode",
            let storeFormat = Int(facts[5])
        else {
            throw CommandFailure(
                .badData,
                "\(path) is not a package of edgenode that supports upgrades by rollout; install it with apt")
        }
        self.minimumVersion = facts[1] == "-" ? nil : facts[1]
        version = facts[3]
        architecture = facts[4]
        self.storeFormat = storeFormat
        self.archive = archive
        bytes = Array(result.output.dropFirst(line.count + 1))
    }
}
