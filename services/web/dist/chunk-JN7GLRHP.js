function u(e,n,t=Date.now()){return e.filter(r=>r+n+10<=t/1e3).length}function m(e,n,t){let r=e.map((c,o)=>Date.parse(n)/1e3+o*t);return e.slice(0,u(r,t)||e.length)}export{u as a,m as b};
