import{f as e}from"./chunk-XUMF6FZ5.js";function r(o=!1){let[t,n]=e(o);return[t,()=>n(s=>!s)]}export{r as a};
