extension BaseLayer {
    /// Expands the base before an encoder or a decoder needs it. Those report any error.
    package func prepare(_ format: DeltaFormat, _ resources: DeltaResources) async {
        let expansion = expansion(format, isOpaque: false, in: resources.space, resources.memory)
        _ = try? await resources.run { try expansion.expand(isCancelled: $0) }
    }
}
