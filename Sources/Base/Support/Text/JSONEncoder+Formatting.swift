import FoundationEssentials

extension JSONEncoder {
    package convenience init(formatting: OutputFormatting) {
        self.init()
        outputFormatting = formatting
    }
}
