import NIOCore

/// Streams request bodies to the responder as they arrive.
extension HTTPConnection {
    static let goAhead: StaticString = "HTTP/1.1 100 Continue\r\n\r\n"

    func handOn(to reader: @escaping UploadState.Reader) {
        guard upload != nil else { return reader(.failure(.cutShort)) }
        upload?.reader = reader
        if upload?.expectsContinue == true {
            upload?.expectsContinue = false
            if self.reader.isDry {
                loop.scratch.writeStaticString(Self.goAhead)
                client.sendAnswers()
            }
        }
        deliverUpload()
        regulateReading()
    }

    func admit(_ admitted: RequestUpload, buffer: RequestUpload.Buffer) {
        guard case .answering(let exchange, _) = state, exchange.request.upload === admitted,
            upload?.failure == nil, !reader.isAdmitted
        else { return }
        reader.admit(buffer: buffer)
        deadlines.disarm()
        if buffer == .large { client.readPieces(of: ReadSize.upload) }
        deliverUpload()
        regulateReading()
    }

    /// Fails the upload's reader. An unknown sender gets `rejection` whatever the responder makes of the failure.
    func failUpload(_ failure: UploadFailure, _ rejection: RequestRejection) {
        deadlines.disarm()
        if !reader.isAdmitted { upload?.rejection = rejection }
        upload?.give(.failure(failure))
    }

    func deliverUpload() {
        guard let state = upload, state.reader != nil else { return }
        if let failure = state.failure {
            upload?.give(.failure(failure))
            return
        }
        if state.hasEnded {
            upload?.give(.success(nil))
            return
        }
        do throws(RequestRejection) {
            switch try reader.nextPart() {
            case .bytes(let bytes)?:
                if reader.isAdmitted || reader.rest != .body { deadlines.disarm() }
                upload?.give(.success(bytes))
            case .end?:
                deadlines.disarm()
                upload?.hasEnded = true
                upload?.give(.success(nil))
            case nil where reader.hasEnded: upload?.give(.failure(.cutShort))
            case nil:
                // Only the timeout of an admitted upload restarts at the last byte received.
                if reader.isAdmitted || deadlines.awaited != .body { expect(.body) }
                claimRest()
            }
        } catch {
            failUpload(.malformed(error.explanation), error)
        }
    }

    /// Ends the upload because the request has been answered and its body has no reader.
    /// - Returns: False if the rest of the body has not arrived, so that the start of the next request is
    ///   unknown.
    func endUpload() -> Bool {
        guard var left = upload.take() else { return true }
        if reader.isAdmitted { client.readPieces(of: ReadSize.requests) }
        deadlines.disarm()
        left.give(.failure(.cutShort))
        while let part = try? reader.nextPart() {
            if case .end = part { return true }
        }
        return false
    }
}
