/// Learns how much of a response's body a client has received.
package protocol DeliveryObserver: AnyObject, Sendable {
    /// Called on the event loop when the response has ended, completely or not. It is not called for a response
    /// that is discarded before it begins.
    /// - Parameter bytes: the bytes of the body that were handed to the socket.
    func responseEnded(status: Int, bytes: Int64)
}
