/// A step that knows the remedy for its failure throws the problem, and the component that owns the source sets it.
extension Problem: Error {}
