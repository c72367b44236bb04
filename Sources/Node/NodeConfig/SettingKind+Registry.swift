import FeatureSettings
import OCI
import Routing
import Upstream

extension SettingKind where Value == String? {
    /// The part of a credential helper's name after `docker-credential-`; the empty string is nil.
    static var helperName: SettingKind {
        SettingKind<String>.string.map { (text: String) throws(InvalidSetting) -> String? in
            if text.isEmpty { return nil }
            guard CredentialHelperName.isValid(text) else {
                throw InvalidSetting(
                    "\"\(text)\" is not a valid credential helper; use the part of the program name after \"docker-credential-\""
                )
            }
            return text
        }
    }
}

extension SettingKind where Value == RegistryHost? {
    static var registryHost: SettingKind {
        SettingKind<String>.string.map { (text: String) throws(InvalidSetting) -> RegistryHost? in
            try host(text)
        }
    }
}

extension SettingKind where Value == [RegistryHost] {
    static var registryHosts: SettingKind {
        SettingKind<String>.string.map(host).list()
    }
}

extension SettingKind where Value == [String] {
    /// Hosts, with or without a port, in lower case.
    static var hostNames: SettingKind {
        SettingKind<[RegistryHost]>.registryHosts.map {
            (hosts: [RegistryHost]) throws(InvalidSetting) -> [String] in
            hosts.map(\.text)
        }
    }
}

private func host(_ text: String) throws(InvalidSetting) -> RegistryHost {
    do throws(RegistryNameError) { return try RegistryHost(text) } catch {
        throw InvalidSetting("\(error); omit https:// and any path")
    }
}

extension SettingKind where Value == [UpstreamURL] {
    /// The base URLs of a registry, without `/v2/`, in the order in which they are tried.
    static var registryURLs: SettingKind {
        SettingKind<[String]>.strings.map { (texts: [String]) throws(InvalidSetting) -> [UpstreamURL] in
            guard !texts.isEmpty else { throw InvalidSetting("must list at least one URL") }
            var urls: [UpstreamURL] = []
            for text in texts {
                guard let url = try SettingKind<UpstreamURL?>.url.read(.string(text)) else {
                    throw InvalidSetting("must not be empty; omit it to use https://<name>")
                }
                guard !url.path.hasSuffix("/v2"), !url.path.hasSuffix("/v2/") else {
                    throw InvalidSetting("\"\(text)\": remove \"/v2\"; the node appends it")
                }
                urls.append(url)
            }
            return urls
        }
    }
}

extension SettingKind where Value == [RepositoryRewrite] {
    /// Rules of the form `"from -> to"`. The `*` on the right is replaced with what the `*` on the left
    /// matched.
    static var rewrites: SettingKind {
        SettingKind<String>.string.map(rewrite).list()
    }

    private static func rewrite(_ text: String) throws(InvalidSetting) -> RepositoryRewrite {
        guard let arrow = text.firstRange(of: "->") else {
            throw InvalidSetting(
                "\"\(text)\" must have the form \"from -> to\", such as \"team/* -> acme/team/*\"")
        }
        let from = text[..<arrow.lowerBound].trimmingSpaces()
        let to = text[arrow.upperBound...].trimmingSpaces()
        guard from.contains("*") || !to.contains("*") else {
            throw InvalidSetting(
                "\"\(text)\": \"\(to)\" contains *, but \"\(from)\" has no * to take its value from")
        }
        for side in [from, to] {
            // A wildcard always matches part of a valid name, so any letter can represent it.
            do throws(RegistryNameError) { _ = try RepositoryName(side.replacing("*", with: "a")) } catch {
                throw InvalidSetting("\"\(text)\": \(error)")
            }
        }
        return RepositoryRewrite(from: from, to: to)
    }
}
