export interface ServiceOptions {
  /** The default policy, as a name or a file. Default: `adda52`. */
  policy?: string;
  /** Divides the durations in policies, but not `turn_seconds`. From 1 to 1000. Default: 20. */
  timeScale?: number;
}

/**
 * Start a private broker, which serves one test at a time. The service's warnings go to standard error.
 *
 * @param options `command` is the path of `seatwarden`. `environment` has environment variables for it.
 */
export function startSeatwarden(
  options?: ServiceOptions & { command?: string; environment?: Record<string, string> },
): Promise<{
  /**
   * Replace the previous service with a new service on an empty virtual host. `consoleUrl` is null if seatwarden
   * was installed without the `http` extra.
   */
  newService(options?: ServiceOptions): Promise<{
    amqpUrl: string; consoleUrl: string | null; archiveUrl: string; timeScale: number;
  }>;
  /** Stop the service and the broker, and delete their data. */
  close(): Promise<void>;
}>;
