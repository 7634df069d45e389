import{a as r,g as e,n as g,se as o}from"./chunk-HRZZFKI6.js";function a(t=!1){let[n,s]=e(t);return[n,()=>s(i=>!i)]}var l=r(()=>{"use strict";o();g()});export{a,l as b};
