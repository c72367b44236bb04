import Support

/// An enabled lifecycle rule of a bucket that can match objects without tags.
package struct LifecycleRule: Sendable {
    package let name: String
    /// Whether it deletes current objects, or moves them to a storage class that cannot be read directly.
    package let removesObjects: Bool
    package let expiresOldVersions: Bool
    package let expiresDeleteMarkers: Bool
    let prefix: String

    /// Reads the response to GetBucketLifecycleConfiguration.
    package static func parse(_ document: XMLFragment) -> [LifecycleRule] {
        document.elements("Rule").filter { $0["Status"] == "Enabled" && ($0["Key"] ?? "").isEmpty }.map {
            rule in
            let expires = rule.elements("Expiration").contains {
                ($0["Days"] ?? "0") != "0" || $0["Date"] != nil
            }
            let archives = rule.elements("Transition").contains {
                ["GLACIER", "DEEP_ARCHIVE"].contains($0["StorageClass"] ?? "")
            }
            return LifecycleRule(
                name: TerminalText.line(String((rule["ID"] ?? "").prefix(200))),
                removesObjects: expires || archives,
                expiresOldVersions: rule["NoncurrentVersionExpiration"] != nil,
                expiresDeleteMarkers: rule["ExpiredObjectDeleteMarker"] == "true",
                prefix: rule["Prefix"] ?? "")
        }
    }
}
