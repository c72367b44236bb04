import Gossip
import HTTPFront
import Support

/// Lets a browser read the status page with its login cookie, and sends it to the provider if it needs one.
package struct CookieResponder: Responder {
    static let cookie = "edgenode_login"
    /// Appended to a cookie to mark it as passed on by this responder. It never leaves the process, so no client can use
    /// a cookie in an Authorization header.
    private static let proof = Base64URL.encode(Blake2b.random(24))

    private let inner: any Responder

    package init(_ inner: any Responder) { self.inner = inner }

    /// Returns the encoded `BrowserSession`, or nil if the credential does not come from this responder.
    static func session(in credential: String) -> String? {
        let (text, count) = (credential.utf8.dropFirst(BrowserSession.prefix.utf8.count), proof.utf8.count)
        // Comparing digests reveals nothing through timing.
        guard Digest(of: Array(text.suffix(count))) == Digest(of: proof.utf8) else { return nil }
        return String(decoding: text.dropLast(count), as: UTF8.self)
    }

    package func respond(to request: Request) -> Answer {
        // A change needs the page's own origin, because browsers also send the cookie for other ports and subdomains.
        let isOwnForm = request.ownAddress != nil && request.headers["Origin"] == request.ownAddress
        guard request.method == .get || isOwnForm, !request.bringsCredentials,
            request.query != "login=password"
        else { return inner.respond(to: request) }
        var signedIn = request
        if let value = request.cookie(Self.cookie) {
            // The cookies of version 0.3.0 are login tokens.
            let proof = value.hasPrefix(BrowserSession.prefix) ? Self.proof : ""
            signedIn.headers.add("Authorization", "Bearer \(value)\(proof)")
        }
        return .later { [signedIn] in
            let response = await inner.respond(to: signedIn).response()
            guard response.status == .unauthorized, request.headers["Accept"]?.contains("text/html") == true
            else { return response }
            return .text(
                Status(303), "sign in first", headers: ["Location": "/login", "Cache-Control": "no-store"])
        }
    }
}

extension Request {
    func cookie(_ name: String) -> String? {
        (headers["Cookie"] ?? "").split { $0 == ";" || $0 == " " }.first { $0.hasPrefix(name + "=") }.map {
            String($0.dropFirst(name.count + 1))
        }
    }
}
