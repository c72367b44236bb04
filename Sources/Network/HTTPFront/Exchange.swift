import NIOCore

/// The values that the metrics record for a completed response.
struct ResponseCount {
    let status: Int
    let servedFrom: Response.Source?
    /// The size of the body.
    let bytes: Int64
}

extension ResponseCount {
    init(_ exchange: borrowing Exchange, _ bytes: Int64) {
        self.init(status: exchange.status, servedFrom: exchange.servedFrom, bytes: bytes)
    }
}

/// A request and the state that is kept until its response has been sent.
package struct Exchange {
    package var request: Request
    let minorVersion: Int
    /// Whether the connection closes after the response.
    var closes: Bool
    /// The response status, or 0 until there is a response.
    var status = 0
    var servedFrom: Response.Source?
    var delivery: (any DeliveryObserver)?
    /// For the access log.
    var forwardedClient: SocketAddress?
    /// When the request was complete. It is 0 if the response is immediate and there is no access log.
    var started = NIODeadline.uptimeNanoseconds(0)

    init(_ head: consuming RequestHead) {
        minorVersion = head.minorVersion
        closes = !head.keepAlive
        request = Request(
            method: head.method, target: head.target, query: head.query, headers: head.headers)
    }

    /// Creates an exchange for a cached response, whose request is not parsed.
    init(again answer: ResponseCount, delivery: (any DeliveryObserver)?) {
        self.init()
        self.delivery = delivery
        closes = false
        status = answer.status
        servedFrom = answer.servedFrom
    }

    /// Creates an exchange for rejecting a request that could not be parsed.
    init() {
        minorVersion = 1
        closes = true
        request = Request(method: .other, target: "")
    }
}
