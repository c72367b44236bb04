import HTTPFront

extension Request {
    /// Whether the client requires cached responses to be revalidated (RFC 9111, section 5.2.1.4).
    package var wantsRenewal: Bool { headers["Cache-Control"]?.lowercased() == "no-cache" }

    /// Whether the client asks for a response from the cache only, with `Disable-Module-Fetch`.
    package var forbidsFetching: Bool { headers["Disable-Module-Fetch"]?.lowercased() == "true" }
}
