#pragma once

/// Makes the process print the signal and a backtrace to standard error when it crashes. The signal then has its usual effect.
///
/// If the variable CRASH_REPORT_FILE names an existing file, the report is also appended to it. A stack overflow ends the
/// process without a report, because the threads of libdispatch and SwiftNIO have no stack for signal handlers.
///
/// Call this once, before the process starts threads. `version` must stay valid.
void crash_report_install(const char *version);
