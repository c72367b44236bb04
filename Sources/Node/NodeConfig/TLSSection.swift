import Certificates
import HTTPFront

/// The `[tls]` section.
package struct TLSSection: ConfigurationSection, Sendable {
    package static let tableName = "tls"

    /// The operator's own certificate; nil if the node has none, or one of the built-in CA.
    var files: TLSSettings?
    /// Whether plain HTTP is served beside HTTPS.
    package var allowsHTTP = true
    /// More names for a certificate of the built-in CA.
    package var names: [HostName] = []
    package var clientCAFile: String?

    /// Turning the operator's certificate on or off requires a restart. Anything else applies at once.
    package mutating func reload(_ new: Self, report: inout ReloadReport) {
        if (files == nil) != (new.files == nil) {
            report.needRestart.append(Self.reportName)
        } else if self != new {
            report.taken.append(Self.reportName)
            self = new
        }
    }
}

extension TLSSection {
    init(_ section: SectionReader) {
        let certificate = section.read("certificate_file", .path, or: nil)
        let key = section.read("private_key_file", .path, or: nil)
        switch (certificate, key) {
        case (let certificate?, let key?): files = TLSSettings(certificateFile: certificate, keyFile: key)
        case (nil, nil): files = nil
        case (nil, _): section.refuse("private_key_file", "requires tls.certificate_file to be set as well")
        case (_, nil): section.refuse("certificate_file", "requires tls.private_key_file to be set as well")
        }
        clientCAFile = section.read("client_ca_file", .path, or: nil)
        allowsHTTP = section.read("allow_http", .flag, or: files == nil)
        for text in section.read("names", SettingKind<String>.string.list(), or: []) {
            if let name = HostName(text) {
                names.append(name)
            } else {
                section.refuse(
                    "names", "\"\(text)\" is not a host name or IP address; omit the scheme and the port")
            }
        }
        if files != nil, !names.isEmpty { section.warn("names", "has no effect with tls.certificate_file") }
        section.finish()
    }
}
