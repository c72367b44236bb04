import Certificates
import OCI
import Support

/// The signed description of a layer that contains edgenode's Debian package (Sources/Fleet/package-format.md).
package struct SignedPackage: Sendable {
    /// The annotations for the machine that publishes the package. They are not signed, and nodes ignore them.
    package struct Details: Sendable {
        let architecture: String
        /// The public half of the signing key.
        let key: PublicKey
        /// The newest version of the store that the package's program reads and writes.
        package let storeFormat: Int
        package let minimumVersion: String?

        /// Whether the minimum version admits release 0.5.0, which enforces none.
        package var admitsRelease050: Bool {
            guard let minimumVersion else { return false }
            let numbers = minimumVersion.prefix { $0.isNumber || $0 == "." }.split(separator: ".")
            return numbers.compactMap { Int($0) }.lexicographicallyPrecedes([0, 5, 1])
        }
    }

    fileprivate static let prefix = "edgenode.package."
    private static let layerType = "application/vnd.oci.image.layer.v1.tar+gzip"
    /// The Debian architectures that have another name in images.
    private static let platforms = [
        "armhf": Platform(os: "linux", architecture: "arm", variant: "v7"),
        "i386": Platform(os: "linux", architecture: "386"),
        "ppc64el": Platform(os: "linux", architecture: "ppc64le"),
    ]

    package let version: String
    /// Debian's name, such as `amd64`.
    package let architecture: String
    package let layer: Digest
    /// In bytes.
    package let layerSize: Int64
    private var signature: [UInt8] = []

    /// - Throws: `CommandFailure` if a field is invalid, or the key cannot sign.
    init(version: String, architecture: String, layer: [UInt8], key: PrivateKey)
        throws(CommandFailure)
    {
        guard Self.isField(version), Self.isField(architecture) else {
            throw CommandFailure(.badData, "the package has an invalid version or architecture")
        }
        self.version = version
        self.architecture = architecture
        self.layer = Digest(of: layer)
        layerSize = Int64(layer.count)
        do { signature = try key.sign(statement) } catch {
            throw CommandFailure(.badData, "cannot sign with this key; use an ECDSA or RSA key")
        }
    }

    /// Reads the manifest of one platform.
    /// - Throws: `CommandFailure` unless one of the keys has signed it for this architecture, and is strong enough.
    package init(verifying manifest: Manifest, architecture: String, keys: [PublicKey], allowsWeakKey: Bool)
        throws(CommandFailure)
    {
        guard let layer = manifest.layers.first,
            let version = manifest.annotations[Self.prefix + "version"], Self.isField(version),
            let signature = manifest.annotations[Self.prefix + "signature"].flatMap({ Base64.decode($0) })
        else {
            throw CommandFailure(
                .badData, "the image is not a signed package; create it with edgenode package publish")
        }
        self.version = version
        self.architecture = architecture
        self.layer = layer.digest
        layerSize = layer.size
        self.signature = signature
        let statement = self.statement
        guard let signer = keys.first(where: { $0.verifies(signature, of: statement) }) else {
            throw CommandFailure(
                .badData,
                "the package is not signed by a key that this node trusts; publish it with that key")
        }
        if let weakness = signer.weakness, !allowsWeakKey {
            throw CommandFailure(
                .badData,
                "the package's signing key is too weak: it is \(weakness); add an ECDSA P-256 key to the node's "
                    + "upgrade.pub, and sign with that one (\"Replace the signing key\" in docs/fleet/upgrade.md)"
            )
        }
    }

    package static func platform(of architecture: String) -> Platform {
        platforms[architecture] ?? Platform(os: "linux", architecture: architecture)
    }

    /// Returns the image's configuration.
    /// - Parameter archive: the digest of the layer before compression.
    func configuration(archive: Digest) -> [UInt8] {
        Array(
            #"{\#(platformMembers),"config":{},"rootfs":{"type":"layers","diff_ids":["\#(archive)"]}}"#.utf8)
    }

    func manifest(configuration: [UInt8], details: Details) -> [UInt8] {
        let values: [(String, String?)] = [
            ("version", version), ("signature", Base64.encode(signature)),
            ("architecture", details.architecture), ("key", Base64.encode(details.key.der)),
            ("store-format", "\(details.storeFormat)"), ("minimum-version", details.minimumVersion),
        ]
        let annotations = values.compactMap { name, value in
            value.map { #""\#(Self.prefix)\#(name)":"\#($0)""# }
        }
        let members = [
            #""config":{\#(Self.descriptor("application/vnd.oci.image.config.v1+json", of: configuration))}"#,
            #""layers":[{"mediaType":"\#(Self.layerType)","digest":"\#(layer)","size":\#(layerSize)}]"#,
            #""annotations":{\#(annotations.joined(separator: ","))}"#,
        ]
        return Self.document(MediaType.manifest, members.joined(separator: ","))
    }

    static func index(of entries: [(SignedPackage, manifest: [UInt8])]) -> [UInt8] {
        let descriptors = entries.map { signed, manifest in
            #"{\#(descriptor(MediaType.manifest, of: manifest)),"platform":{\#(signed.platformMembers)}}"#
        }
        return document(MediaType.index, #""manifests":[\#(descriptors.joined(separator: ","))]"#)
    }

    private var statement: [UInt8] {
        Array("edgenode-package-v1\n\(version)\n\(architecture)\n\(layer)\n\(layerSize)\n".utf8)
    }

    private var platformMembers: String {
        let platform = Self.platform(of: architecture)
        let variant = platform.variant.map { #","variant":"\#($0)""# } ?? ""
        return #""os":"linux","architecture":"\#(platform.architecture)"\#(variant)"#
    }

    private static func descriptor(_ type: String, of bytes: [UInt8]) -> String {
        #""mediaType":"\#(type)","digest":"\#(Digest(of: bytes))","size":\#(bytes.count)"#
    }

    private static func document(_ type: String, _ members: String) -> [UInt8] {
        Array(#"{"schemaVersion":2,"mediaType":"\#(type)",\#(members)}"#.utf8)
    }

    /// Whether the text has only the characters of a Debian version, which need no escaping.
    static func isField(_ text: String) -> Bool {
        !text.isEmpty
            && text.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || ".+-~:".contains($0)) }
    }
}

extension SignedPackage.Details {
    /// Returns nil if an annotation is missing or invalid.
    init?(_ manifest: Manifest) {
        func value(_ name: String) -> String? { manifest.annotations[SignedPackage.prefix + name] }
        let minimumVersion = value("minimum-version")
        guard let architecture = value("architecture"), SignedPackage.isField(architecture),
            let der = value("key").flatMap({ Base64.decode($0) }), let key = try? PublicKey(der: der),
            let storeFormat = value("store-format").flatMap({ Int($0) }),
            minimumVersion.map(SignedPackage.isField) ?? true
        else { return nil }
        self.init(
            architecture: architecture, key: key, storeFormat: storeFormat, minimumVersion: minimumVersion)
    }
}
