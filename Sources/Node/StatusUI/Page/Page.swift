import CEmbeddedFiles
import HTTPFront
import StatusReport

/// A self-contained HTML document with the navigation that all pages share.
package struct Page {
    /// The style sheet without its indentation and its comments, each of which is a line of its own.
    private static let style = String(cString: edgenode_page_style()).split(separator: "\n")
        .map { $0.drop { $0 == " " } }.filter { !$0.hasPrefix("/*") }.joined()

    private let title: String
    private let refresh: Bool
    private let body: String

    /// - Parameter refresh: whether browsers reload the page every 30 seconds.
    package init(title: String, refresh: Bool, _ body: String) {
        self.title = title
        self.refresh = refresh
        self.body = body
    }

    /// - Parameter user: nil for an anonymous viewer.
    func html(user: String? = nil) -> String {
        let login =
            user.map { "<span class=\"soft\">Logged in as \(Markup.escaped($0))</span>" }
            ?? Markup.link("/?login", "Log in")
        return """
            <!doctype html>
            <html lang="en"><head><meta charset="utf-8"><title>\(Markup.escaped(title))</title>
            <meta name="viewport" content="width=device-width, initial-scale=1">
            \(refresh ? "<meta http-equiv=\"refresh\" content=\"30\">\n" : "")<style>\(Self.style)</style></head><body>
            <nav><a href="/">Status</a><a href="/?fleet">Fleet</a><a href="/?find=">Content</a><a href="/scan">Vulnerabilities</a>\(login)</nav>
            \(body)
            <p class="foot"><a href="/client-config">client settings</a><a href="/api/v1/status">JSON</a>\
            <a href="/metrics">metrics</a></p>
            </body></html>

            """
    }

    func response(for viewer: StatusViewer) -> Response {
        Response(
            status: .ok,
            headers: [
                "Content-Type": "text/html; charset=utf-8", "Cache-Control": "no-store",
                "Content-Security-Policy":
                    "default-src 'none'; style-src 'unsafe-inline'; form-action 'self'; frame-ancestors 'none'",
            ],
            body: .array(Array(html(user: viewer.admission.user).utf8)))
    }
}
