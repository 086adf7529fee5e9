// The address at which applications reach this server.

/** An SDK opens its gRPC connection to the HTTP port plus this. */
export const GRPC_PORT_OFFSET = 1000;

export const DEFAULT_CONTEXT_PATH = "/nacos";

export interface Server {
  isTls: boolean;
  /** An IPv6 address has brackets. */
  host: string;
  port: number;
  /** Without a trailing slash, or else "/". */
  contextPath: string;
}

const portOf = ({ port, protocol }: URL) => Number(port) || (protocol === "https:" ? 443 : 80);

export const formatServer = ({ isTls, host, port, contextPath }: Server) =>
  `${isTls ? "https" : "http"}://${host}:${port}${contextPath}`;

function serverOf(url: URL): Server {
  const contextPath = url.pathname.replace(/\/+$/, "") || "/";
  return { isTls: url.protocol === "https:", host: url.hostname, port: portOf(url), contextPath };
}

/** Returns `null` unless the text is an HTTP or HTTPS URL. Without a path, it has the default. */
export function parseServer(text: string): Server | null {
  const match = /^https?:\/\/[^/?#@\s]+(\/[^?#\s]*)?$/.exec(text.trim());
  if (!match) return null;
  try {
    const server = serverOf(new URL(text));
    return match[1] ? server : { ...server, contextPath: DEFAULT_CONTEXT_PATH };
  } catch {
    return null;
  }
}

/**
 * Derives the address from that of the page. `httpPort` is the port on which the server listens.
 * Another port is a proxy's or, at the root, the console's own, which does not serve applications.
 */
export function guessServer(httpPort: number | undefined) {
  const page = serverOf(new URL(".", location.href));
  const isDirect = page.port === httpPort;
  if (isDirect || !httpPort || page.contextPath !== "/") return { server: page, isDirect };
  return { server: { ...page, port: httpPort, contextPath: DEFAULT_CONTEXT_PATH }, isDirect };
}
