// A certified OpenID provider on loopback, at which any name signs in with any password.
import { createServer } from 'node:https';
import Provider from 'oidc-provider';

const { port, cert, key, secret, redirects } = JSON.parse(process.argv[2]);
const common = { redirect_uris: redirects, grant_types: ['authorization_code', 'refresh_token'] };
// So many that the ID token needs several cookies.
const groups = Array.from({ length: 300 }, (_, number) => `a-long-name-of-group-${number}`);

const provider = new Provider(`https://127.0.0.1:${port}`, {
  clients: [
    { ...common, client_id: 'confidential', client_secret: secret },
    { ...common, client_id: 'public', token_endpoint_auth_method: 'none' },
  ],
  claims: { email: ['email', 'groups'] },
  conformIdTokenClaims: false,
  features: { revocation: { enabled: true } },
  findAccount: (_, sub) => ({
    accountId: sub,
    claims: () => ({ sub, email: `${sub}@example.com`, groups: [...groups, sub] }),
  }),
  issueRefreshToken: () => true,
  pkce: { required: () => true },
  // Using a refresh token twice then ends the session.
  rotateRefreshToken: true,
});
createServer({ cert, key }, provider.callback()).listen(port, '127.0.0.1', () => console.log('ready'));
