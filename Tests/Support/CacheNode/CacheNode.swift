import NodeCommands

/// edgenode without hosting and the fleet. It shows that the cache works as a layer of its own.
@main
enum CacheNode {
    static func main() async {
        await EdgeNodeCommand.main(features: [])
    }
}
